// Reads the certificates that a TLS peer has presented. Nothing here verifies them.

import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'

type PresentedCertificate = Partial<DetailedPeerCertificate> | null | undefined

/** The last certificate that was read from a socket. It is cached only until the next tick. */
let lastReading: { readonly socket: TLSSocket; readonly certificate: PresentedCertificate } | null = null

const forget = (): void => {
  lastReading = null
}

/**
 * Returns the certificate that the peer has presented, with its issuers. The result is an empty object if there is
 * none, and no object once the connection has closed. It is cached briefly: Node parses the whole chain on each call,
 * which takes longer than verifying it, and several callers need it when a connection opens.
 */
export function peerCertificateOf(socket: TLSSocket): PresentedCertificate {
  if (lastReading?.socket === socket && !socket.destroyed) return lastReading.certificate
  const certificate = socket.getPeerCertificate(true) as PresentedCertificate
  if (lastReading === null) process.nextTick(forget)
  lastReading = { socket, certificate }
  return certificate
}
