// Tells a root rotation whether the peer of a connection already has a certificate from the new root.

import type { TLSSocket } from 'node:tls'
import { readNow, readPureOptions } from '@leastwise/base'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import type { RootObservation } from '@leastwise/membership/rotation/rotation-messages.ts'
import { provenChainOf } from '@leastwise/mtls/tls/peers/kept-verification.ts'
import {
  CONNECTION_TRUST_RULES,
  certificateOf,
  type PeerTrust,
  presentedChain,
} from '@leastwise/mtls/tls/peers/peer-of.ts'
import { observePresented } from '../../phased-rotation/observe.ts'

/**
 * Returns under which root the peer of a connection has its certificate, for tracking a root rotation. It calls
 * {@link observePresented} with the chain from the handshake.
 *
 * @param socket - A connection whose peer {@link peerOf} has verified.
 * @param trust - Its `roots` must be the result of {@link rotationRootsOf} for the authority.
 * @returns `null` if the peer has presented no certificate.
 * @throws {@link IdentityError} with the codes of {@link verifyPeer} if the chain leads to none of the roots,
 *   `PEER_DISCONNECTED` if the connection has closed.
 */
export function observePeer(
  socket: TLSSocket,
  trust: Omit<PeerTrust, 'nodeId' | 'role' | 'zone'>,
): RootObservation | null {
  const options = readPureOptions('observePeer', trust, CONNECTION_TRUST_RULES)
  const { roots, clusterId, verifier = systemVerifier } = options
  const now = readNow(options)
  const presentedLeaf = certificateOf(socket)
  if (presentedLeaf === null) return null
  // The chain that `peerOf` has verified is preferred. Without one, the chain is read from the socket.
  const chain = provenChainOf(socket) ?? presentedChain(presentedLeaf)
  return observePresented(chain, { roots, clusterId, now, verifier })
}
