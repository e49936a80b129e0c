import type { Socket } from 'node:net'
import type { Server, TLSSocket } from 'node:tls'
import { systemDigest } from '@leastwise/base/node'
import { NODE_RULES } from '../certificate/issuer-rules.ts'
import { type ClusterId, parseNodeSubject } from '../membership/node-identity.ts'
import { readNodeNames } from '../membership/node-names.ts'
import type { Proven } from '../node/tls/peer-gate.ts'
import { certificateOf, presentedChain } from '../node/tls/peer-of.ts'
import { checkLeaf } from '../verifying/leaf-rules.ts'
import { checkTime, provenBy } from '../verifying/verify-path.ts'
import { certifiedZone } from './certified-zone.ts'

/**
 * Verifies a client whose chain TLS has verified, but Node does not show. Node 24.21 gives a server only the client's
 * own certificate. In a root rotation, a client may have a certificate of the new root before the server has the list
 * with that root. The caller must ensure that the handshake has used the roots that are trusted now.
 *
 * @returns Null if Node shows the chain, or if the client is no node of this cluster.
 */
export function verifyHiddenChain(socket: TLSSocket, clusterId: ClusterId, now: number): Proven | null {
  const shown = socket.authorized ? certificateOf(socket) : null
  const [leaf, ...issuers] = shown === null ? [] : presentedChain(shown)
  if (leaf === undefined || issuers.length > 0) return null
  checkLeaf(leaf, NODE_RULES)
  checkTime(leaf, now)
  const subject = parseNodeSubject(leaf.subject)
  // TLS applies the name constraints of an issuer to the DNS names, so these must repeat the subject.
  if (subject.clusterId !== clusterId || readNodeNames(leaf.dnsNames, subject) === null) return null
  return { leaf, peer: { ...subject, ...provenBy(leaf, systemDigest), ...certifiedZone(leaf) } }
}

/** Remembers the roots with which TLS verifies each client. A server fixes them when it accepts the connection. */
export function createHandshakeRoots<Roots>(current: () => Roots) {
  const open = new Map<string, Roots>()
  /** A TLS socket has no public link to its TCP socket. Their addresses are the same. */
  const keyOf = ({ localAddress, localPort, remoteAddress, remotePort }: Socket): string =>
    remotePort === undefined ? '' : `${localAddress} ${localPort} ${remoteAddress} ${remotePort}`
  const accepted = (socket: Socket): void => {
    const key = keyOf(socket)
    if (key === '' || open.has(key)) return
    open.set(key, current())
    socket.once('close', () => open.delete(key))
  }
  return {
    watch: (server: Server): void => void server.off('connection', accepted).prependListener('connection', accepted),
    /** Returns undefined for a connection without addresses, or from before `watch`. */
    of: (socket: TLSSocket): Roots | undefined => open.get(keyOf(socket)),
  }
}
