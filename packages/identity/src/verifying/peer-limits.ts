// A valid certificate only proves that a peer is some node of the cluster. These limits also require a role, a zone or
// one node. The pure functions and the blocks enforce them with this one check.

import { limit, type Rules, readField } from '@leastwise/base'
import type { Role } from '../certificate/names/node-identity.ts'
import { NODE_ID, ROLE, ZONE } from '../certificate/option-rules.ts'
import { IdentityError } from '../errors.ts'

/** What a call requires of its peer. A limit that is present must not be `undefined`. */
export interface PeerLimits {
  /** A peer with another role is refused with `PEER_WRONG_ROLE`. */
  readonly role?: Role
  /** A peer in another zone, or in none, is refused with `PEER_WRONG_ZONE`. */
  readonly zone?: string
  /** Each other node is refused with `PEER_WRONG_NODE`. */
  readonly nodeId?: string
}

export const PEER_LIMIT_RULES: Rules<PeerLimits> = { role: limit(ROLE), zone: limit(ZONE), nodeId: limit(NODE_ID) }

/** @param limits - A result of `readOptions`, which inherits nothing. */
export const hasPeerLimits = ({ role, zone, nodeId }: PeerLimits): boolean => (role ?? zone ?? nodeId) !== undefined

/** Throws unless a verified peer is within the limits. */
export function checkPeerLimits(peer: PeerLimits & { readonly role: Role }, limits: PeerLimits): void {
  const role = readField(limits, 'role')
  const nodeId = readField(limits, 'nodeId')
  const zone = readField(limits, 'zone')
  if (role !== undefined && peer.role !== role)
    throw new IdentityError('PEER_WRONG_ROLE', `only ${role} nodes are allowed; the peer is a ${peer.role}`)
  if (nodeId !== undefined && peer.nodeId !== nodeId)
    throw new IdentityError('PEER_WRONG_NODE', `the peer is not the node ${nodeId}; check its address`)
  if (zone !== undefined && readField(peer, 'zone') !== zone)
    throw new IdentityError(
      'PEER_WRONG_ZONE',
      `only nodes of the zone ${zone} are allowed; check the peer's address, or let it join with a token for that zone`,
    )
}
