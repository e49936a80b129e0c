// The rules for a node that returns with an expired certificate, which `openCa` and a manager share: the node must
// still be a member, and only the key of its last recorded certificate speaks for it.

import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { type EvictionBook, findEviction } from '../eviction/eviction-book.ts'
import { isEvicted, type Membership, nodeOf } from '../membership/membership-state.ts'
import type { NodeRecord } from '../membership/node-record.ts'
import { recordedCertificateOf } from '../membership/older-data.ts'
import type { Recoveries } from './recoveries.ts'

export const superseded = (): IdentityError =>
  new IdentityError(
    'RECOVERY_KEY_SUPERSEDED',
    'the request is signed with the key of a superseded certificate of this node; join again as a new node, with a token',
  )

/**
 * Whether the certificate is evicted. An eviction for a change of role does not count, because it only forces a
 * renewal.
 */
function isRefused(evictions: EvictionBook, serial: string): boolean {
  const target = { kind: 'certificate', serial, issuerKeyId: null, reason: 'unspecified', at: 0, until: 0 } as const
  return (findEviction(evictions, target)?.reason ?? 'affiliation-changed') !== 'affiliation-changed'
}

/**
 * Returns the record of a node that requests a recovery. Throws `NODE_EVICTED` or `NODE_UNKNOWN` if the node is not a
 * member.
 */
export function recoverableNode(membership: Membership, nodeId: string): NodeRecord {
  const node = nodeOf(membership, nodeId)
  if (node !== null) return node
  if (isEvicted(membership, nodeId))
    throw new IdentityError('NODE_EVICTED', 'this node was removed from the cluster; join again as a new node')
  throw new IdentityError('NODE_UNKNOWN', 'no node of this cluster has that id; join with a token')
}

/**
 * Returns the node's last certificate from the cluster's own record. Its key must sign a recovery request. Throws
 * `RECOVERY_KEY_SUPERSEDED` if it has another serial number or a newer CSR is pending, and `NODE_EVICTED` if it is
 * evicted.
 */
export function lastCertificateOf(node: NodeRecord, serial: string, evictions: EvictionBook | undefined): Certificate {
  const leaf = recordedCertificateOf(node)
  if (leaf === undefined || node.serial !== serial || leaf.serial !== serial) throw superseded()
  if (evictions !== undefined && isRefused(evictions, serial))
    throw new IdentityError('NODE_EVICTED', 'the last certificate of this node was evicted; join again as a new node')
  return leaf
}

/** Whether the node may return without an approval. */
export const withinGrace = (
  { role, notAfter }: NodeRecord,
  { graceMs }: Pick<Recoveries, 'graceMs'>,
  now: number,
): boolean => role === 'worker' && notAfter !== null && now <= notAfter + graceMs
