// Reads the certificates that a TLS peer has presented. Nothing here verifies them.

import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'

type Shown = Partial<DetailedPeerCertificate> | null | undefined

/** The last certificate that was read from a socket. It is cached only until the next tick. */
let lastReading: { readonly socket: TLSSocket; readonly certificate: Shown } | null = null

/**
 * The issuers that each client has sent. They are kept here because Node discards them after the handshake. They prove
 * nothing until they are verified.
 */
const sentIssuers = new WeakMap<TLSSocket, DetailedPeerCertificate>()

const forget = (): void => {
  lastReading = null
}

function remember(socket: TLSSocket, certificate: Shown): void {
  if (lastReading === null) process.nextTick(forget)
  lastReading = { socket, certificate }
}

/**
 * Returns the certificate that the peer has presented, with its issuers. The result is an empty object if there is
 * none, and no object once the connection has closed. It is cached briefly: Node parses the whole chain on each call,
 * which takes longer than verifying it, and several callers need it when a connection opens.
 */
export function shownBy(socket: TLSSocket): Shown {
  if (lastReading?.socket === socket && !socket.destroyed) return lastReading.certificate
  const certificate = socket.getPeerCertificate(true) as Shown
  const issuer = sentIssuers.get(socket)
  if (issuer !== undefined && certificate?.raw !== undefined) certificate.issuerCertificate = issuer
  remember(socket, certificate)
  return certificate
}

/** A shorter key identifier could stand in a certificate by chance. */
const MIN_KEY_ID_BYTES = 16

/**
 * Whether the bytes of a leaf contain the name and the key identifier of a root. This is only a quick guess at the
 * issuer. A leaf that the root has not signed still fails the path validation.
 */
const mentions = (leaf: Buffer, { subject, subjectKeyId }: Certificate): boolean =>
  subjectKeyId !== null &&
  subjectKeyId.length >= MIN_KEY_ID_BYTES &&
  [subjectKeyId, subject.der].every((part) => leaf.includes(part))

/**
 * Reads a client's chain, so that {@link shownBy} has it also after Node has discarded the issuers.
 *
 * @param onlyRoot - For a client of this root, only the leaf is read, which takes a third of the time.
 */
export function readClientChain(socket: TLSSocket, onlyRoot: Certificate | undefined): void {
  // A leaf that names the only root needs no other issuer, so that root is put in as its issuer.
  const leaf = onlyRoot && (socket.getPeerCertificate() as Shown)
  if (onlyRoot !== undefined && leaf?.raw !== undefined && mentions(leaf.raw, onlyRoot)) {
    remember(socket, { ...leaf, issuerCertificate: { raw: onlyRoot.der } as DetailedPeerCertificate })
    return
  }
  const issuer = shownBy(socket)?.issuerCertificate
  // Node reports a root as its own issuer. A root is not kept, because the verifier has its own roots.
  if (issuer !== undefined && issuer.issuerCertificate !== issuer) sentIssuers.set(socket, issuer)
}
