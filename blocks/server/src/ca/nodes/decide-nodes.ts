// The decisions of `openCa` about its nodes: who gets a certificate, with which role and zone, and what an eviction or
// a change of role revokes. An evicted id never gets a certificate again. These functions store nothing.
//
// A node's `roleEpoch` counts its changes of role. The book holds the evictions that the signed lists still name.

import { readField, withoutPrototype } from '@leastwise/base'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import type { NodeId, Role } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { Zone } from '@leastwise/identity/certificate/names/zone.ts'
import { evictedNode, evictionsOfNode, isRememberedAt } from '@leastwise/identity/cluster/node-rules.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { MAX_LIVE_CERTIFICATES, renewsTooOften } from '@leastwise/identity/eviction/live-certificates.ts'
import { backdateFor } from '@leastwise/identity/issuing/lifetime.ts'
import { valuesOf } from '@leastwise/membership/collections/sharded-map.ts'
import { evictionBook } from '@leastwise/membership/eviction/eviction-book.ts'
import { isSerialEvicted } from '@leastwise/membership/eviction/eviction-set.ts'
import { knownNode } from '@leastwise/membership/membership/known-node.ts'
import { isEvicted, listNodes, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import { certifiedZone } from '@leastwise/protocol/certified-zone.ts'
import type { CaNode } from '../arguments/ca-types.ts'
import { type CaEvent, type CaState, type CaTimes, originOf } from '../state/events.ts'
import { bridgesFor, lacksBridge } from '../state/former-root-bridges.ts'
import { lastRequestOf } from '../state/placeholder-fields.ts'
import { delaysRotation, hasCurrentIssuer } from '../state/rotation.ts'
import { decideWithdrawal } from './withdrawn-certificates.ts'

/** What `ca.sign` was asked for. */
export interface WantedCertificate {
  readonly nodeId: NodeId
  readonly role: Role
  readonly zone: Zone | undefined
  /** Identifies the key and the lifetime of the request. */
  readonly summary: string
  /** Whether the node asks without a valid certificate. */
  readonly isReturning: boolean
  /** Throws if this state does not admit the request. Returns true if it may only get the last certificate again. */
  readonly check?: ((state: CaState, times: CaTimes) => boolean | undefined) | undefined
}

/** The role and the zone of a node's next certificate. `repeated` is the last one, if it answers the request too. */
interface CertificatePlan extends Pick<WantedCertificate, 'role' | 'zone'> {
  readonly repeated: string | null
}

const zoneCache = new WeakMap<NodeRecord, Zone | undefined>()

/** A name with a zone has a dot after the id. This search is much quicker than parsing the certificate. */
const mayHaveZone = (chain: string, nodeId: string): boolean =>
  Buffer.from(chain.slice(chain.indexOf('\n'), chain.indexOf('-----END')), 'base64').includes(`${nodeId}.`)

/** Reads the zone from the node's last certificate. No event has a field for it. */
export function zoneOf(node: NodeRecord): Zone | undefined {
  if (!zoneCache.has(node)) {
    const chain = node.certificate ?? ''
    const [leaf] = mayHaveZone(chain, node.nodeId) ? parseCertificateChain(chain) : []
    zoneCache.set(node, leaf && withoutPrototype(certifiedZone(leaf)).zone)
  }
  return zoneCache.get(node)
}

export const isRemembered = ({ latestNotAfter }: NodeRecord, { trustedTime }: CaTimes): boolean =>
  isRememberedAt(latestNotAfter ?? 0, trustedTime)

/**
 * Returns the node's certificates whose validity has begun. One that was issued while the clock was ahead is not valid
 * yet. It neither answers a retry nor counts towards the limit on renewals.
 */
const begunCertificatesOf = (node: NodeRecord, now: number): NodeRecord['certificates'] =>
  node.certificates.filter(({ at = 0, notAfter }) => at - backdateFor(notAfter - at) <= now)

/** Whether the request is a retry that the node's last certificate still answers. */
function isRetry(state: CaState, node: NodeRecord, summary: string, { now, trustedTime }: CaTimes): boolean {
  if (lastRequestOf(node).summary !== summary) return false
  const lastCertificate = begunCertificatesOf(node, now).at(-1)
  if (lastCertificate?.serial !== node.serial) return false
  const { serial, at: issuedAt = 0, notAfter } = lastCertificate
  const isInFirstHalf = now < (issuedAt + notAfter) / 2
  // If the token was revoked during a join, the CA has revoked that certificate too, and must not repeat it.
  return isInFirstHalf && !isSerialEvicted(state.book.set, serial, trustedTime)
}

/**
 * Plans the node's next certificate. A node that the CA knows keeps its zone.
 *
 * @throws IdentityError if the node may not get a certificate now.
 */
export function planCertificate(state: CaState, wanted: WantedCertificate, times: CaTimes): CertificatePlan {
  const { nodeId, role, summary } = wanted
  const { now } = times
  if (isEvicted(state.members, nodeId)) throw evictedNode()
  // A renewal and a join each bring a further check of their own.
  const mustRepeat = wanted.check?.(state, times)
  const node = nodeOf(state.members, nodeId)
  if (node === null || !isRemembered(node, times)) return { role, zone: wanted.zone, repeated: null }
  const roleAndZone = { role: node.role, zone: zoneOf(node) }
  if (wanted.zone !== undefined && wanted.zone !== roleAndZone.zone)
    throw new IdentityError(
      'NODE_EXISTS',
      'the grant names another zone than the node has, and a node keeps its zone; leave zone out, or let the machine join as a new node',
    )
  // The grant must name the node's role, unless `setRole` has raised the epoch above 0. The stored role then wins.
  if (node.roleEpoch === 0 && node.role !== role)
    throw new IdentityError(
      'NODE_EXISTS',
      'this node has another role than the grant names; to change its role, call ca.setRole',
    )
  if (mustRepeat === true) return { ...roleAndZone, repeated: node.certificate }
  // No limit on renewals may keep a node from following a root rotation.
  if (!hasCurrentIssuer(state, node)) return { ...roleAndZone, repeated: null }
  // A chain that was issued without a bridge is of no use to a worker that needs one.
  const bridges = bridgesFor(state, { role: node.role, node, isReturning: wanted.isReturning }, times)
  if (lacksBridge(node, bridges)) return { ...roleAndZone, repeated: null }
  if (isRetry(state, node, summary, times)) return { ...roleAndZone, repeated: node.certificate }
  if (renewsTooOften({ certificates: begunCertificatesOf(node, now) }, now))
    throw new IdentityError(
      'RENEWALS_TOO_MANY',
      `the node renews too often: it has ${MAX_LIVE_CERTIFICATES} certificates in the first half of their lifetime; let it use the last one, or evict it if its key was copied`,
    )
  return { ...roleAndZone, repeated: null }
}

/** With this added, `evictionsOfNode` rounds up. */
const ROUND_UP_MS = 999

/** Both kinds of id look alike. The eviction of a token's id would succeed, and leave its nodes in the cluster. */
function checkIsNoTokenId({ members }: CaState, id: string): void {
  for (const { nodeId, tokenId } of valuesOf(members.nodes))
    if (tokenId === id)
      throw new IdentityError(
        'NODE_UNKNOWN',
        `this is the id of a join token, with which the node ${nodeId} has joined; give the nodeId of an entry of ca.nodes()`,
      )
}

/**
 * Returns the events that evict a node, and the number of its revoked certificates. Unlike a manager, the CA evicts
 * any id, and also its last manager.
 *
 * @param lifetimeMs - The lifetime that this process gives to certificates.
 * @throws IdentityError `NODE_UNKNOWN` for the id of a node's token.
 */
export function decideEviction(
  state: CaState,
  nodeId: NodeId,
  { now, trustedTime }: CaTimes,
  lifetimeMs: number,
): { readonly events: readonly CaEvent[]; readonly revoked: number } {
  if (isEvicted(state.members, nodeId)) return { events: [], revoked: 0 }
  const node = nodeOf(state.members, nodeId)
  if (node === null) checkIsNoTokenId(state, nodeId)
  // A certificate needs no revocation if it had certainly expired when the last one was issued.
  const lastIssuedAt = Math.min(trustedTime, node?.certificates.at(-1)?.at ?? 0)
  const certificates = node?.certificates.filter(({ notAfter }) => notAfter >= lastIssuedAt) ?? []
  // The eviction must outlast each certificate of the node, also one that a restore has lost. That one may be from a
  // time with a longer lifetime.
  const longestMs = Math.max(lifetimeMs, state.longestLifetimeMs, readField(state.settings, 'lifetimeMs') ?? 0)
  const unrecordedExpiry = Math.max(now, state.storedTime) + longestMs + ROUND_UP_MS
  const lastExpiry = Math.max(unrecordedExpiry, node?.latestNotAfter ?? 0)
  const evictions = evictionsOfNode(nodeId, certificates, { now, lastExpiry })
  const events = evictionBook.decide(state.book, { type: 'add', evictions })
  return { events: [{ type: 'node-evicted', nodeId }, ...events], revoked: certificates.length }
}

/** Returns the events of `setRole`. A change revokes the node's certificates, because they name the former role. */
export function decideRole(state: CaState, nodeId: NodeId, role: Role, times: CaTimes): readonly CaEvent[] {
  const node = knownNode(state.members, nodeId)
  const roleChange = { type: 'role-changed', nodeId, role, roleEpoch: node.roleEpoch + 1, at: times.now } as const
  if (node.role !== role)
    return [...decideWithdrawal(state, node.certificates, 'affiliation-changed', times), roleChange]
  // The stored role is already the wanted one. But after a restore, the node may hold a certificate with another role.
  // An epoch above 0 lets the stored role win at its renewal. `node-restored` only replaces the node's record.
  return node.roleEpoch > 0 ? [] : [{ type: 'node-restored', node: { ...node, roleEpoch: 1 } }]
}

/** Returns an entry of `ca.nodes()`, or null for a node that the CA does not know any more. */
export function describeNode(state: CaState, node: NodeRecord | null, times: CaTimes): CaNode | null {
  if (node === null || !isRemembered(node, times)) return null
  const zone = zoneOf(node)
  return {
    nodeId: node.nodeId,
    role: node.role,
    ...(zone === undefined ? {} : { zone }),
    ...originOf(node),
    expiresAt: node.latestNotAfter ?? 0,
    // The status `rotate` means that the node has to renew. It has nothing to do with a root rotation.
    awaitsRole: node.status === 'rotate',
    delaysRotation: delaysRotation(state, node, times),
  }
}

export const describeNodes = (state: CaState, times: CaTimes): readonly CaNode[] =>
  listNodes(state.members).flatMap((node) => describeNode(state, node, times) ?? [])
