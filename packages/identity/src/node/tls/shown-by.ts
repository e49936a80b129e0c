import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'

type Shown = Partial<DetailedPeerCertificate> | null | undefined

let latest: { readonly socket: TLSSocket; readonly certificate: Shown } | null = null

/** The issuers that each client has sent. They prove nothing until they are verified. */
const sentIssuers = new WeakMap<TLSSocket, DetailedPeerCertificate>()

const forget = (): void => {
  latest = null
}

/**
 * Returns the certificate that the peer has presented, with its issuers. The result is an empty object if there is
 * none, and no object once the connection has closed. It is cached briefly: Node parses the whole chain on each call,
 * which takes longer than verifying it, and several callers need it when a connection opens.
 */
export function shownBy(socket: TLSSocket): Shown {
  if (latest?.socket === socket && !socket.destroyed) return latest.certificate
  const certificate = socket.getPeerCertificate(true) as Shown
  const issuer = sentIssuers.get(socket)
  if (issuer !== undefined && certificate?.raw !== undefined) certificate.issuerCertificate = issuer
  if (latest === null) process.nextTick(forget)
  latest = { socket, certificate }
  return certificate
}

/** Lets {@link shownBy} return the present issuers also after Node has discarded them. A root is not worth its memory. */
export function keepIssuers(socket: TLSSocket): void {
  const issuer = shownBy(socket)?.issuerCertificate
  if (issuer !== undefined && issuer.issuerCertificate !== issuer) sentIssuers.set(socket, issuer)
}
