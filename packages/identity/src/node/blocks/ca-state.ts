import { IdentityError } from '../../errors.ts'
import type { Eviction } from '../../eviction/eviction.ts'
import {
  type EvictionBook,
  type EvictionEvent,
  evictionBook,
  evictionBookEvents,
} from '../../eviction/eviction-book.ts'
import { ofCertificates } from '../../eviction/evictions-from.ts'
import { renewsTooOften } from '../../membership/accepted-certificates.ts'
import { evictedNode } from '../../membership/known-node.ts'
import { EVICTION_MARGIN_MS } from '../../membership/membership.ts'
import type { ClusterId, NodeId, Role } from '../../membership/node-identity.ts'
import { MAX_LIVE_CERTIFICATES } from '../../membership/node-record.ts'

/** The first event of a CA. */
export interface CaFounded {
  readonly type: 'ca-founded'
  readonly clusterId: ClusterId
  /** The root in PEM. */
  readonly certificate: string
  /** PKCS #8 in base64, or null if the key is not stored. */
  readonly privateKey: string | null
}

/** The event that records an issued certificate. If the node is evicted later, the CRL needs this serial number. */
export interface CertificateIssued {
  readonly type: 'certificate-issued'
  readonly nodeId: NodeId
  readonly role: Role
  readonly serial: string
  readonly notAfter: number
  readonly at: number
}

export type CaEvent =
  | CaFounded
  | CertificateIssued
  | EvictionEvent
  | { readonly type: 'node-evicted'; readonly nodeId: NodeId }

/** The state of a CA. {@link evolveCa} changes it in place. */
export interface CaState {
  founded: CaFounded | null
  readonly certificates: Map<NodeId, readonly CertificateIssued[]>
  /** The CA never signs for these ids again. `book` drops an eviction after the node's certificates have expired. */
  readonly evicted: Set<NodeId>
  book: EvictionBook
}

export const createCaState = (): CaState => ({
  founded: null,
  certificates: new Map(),
  evicted: new Set(),
  book: evictionBook.initial,
})

export function evolveCa(state: CaState, event: CaEvent): CaState {
  switch (event.type) {
    case 'ca-founded':
      state.founded = event
      break
    case 'certificate-issued': {
      const valid = state.certificates.get(event.nodeId)?.filter(({ notAfter }) => notAfter >= event.at) ?? []
      state.certificates.set(event.nodeId, [...valid, event])
      break
    }
    case 'node-evicted':
      state.certificates.delete(event.nodeId)
      state.evicted.add(event.nodeId)
      break
    case 'evictions-added':
    case 'ended-forgotten':
      state.book = evictionBook.evolve(state.book, event)
  }
  return state
}

/**
 * Removes the certificates and evictions that expired long ago from the state, and returns the events that rebuild the
 * rest.
 */
export function compactCa(state: CaState, now: number): readonly CaEvent[] {
  for (const [nodeId, issued] of state.certificates)
    if (issued.every(({ notAfter }) => notAfter + EVICTION_MARGIN_MS < now)) state.certificates.delete(nodeId)
  for (const event of evictionBook.decide(state.book, { type: 'forget-ended', now })) evolveCa(state, event)
  return [
    ...(state.founded === null ? [] : [state.founded]),
    ...[...state.certificates.values()].flat(),
    ...Array.from(state.evicted, (nodeId) => ({ type: 'node-evicted', nodeId }) as const),
    ...evictionBookEvents(state.book),
  ]
}

/** Throws unless the node may get a certificate with this role now. */
export function checkMayIssue(state: CaState, nodeId: NodeId, role: Role, now: number): void {
  if (state.evicted.has(nodeId)) throw evictedNode()
  const certificates = state.certificates.get(nodeId) ?? []
  if (certificates.some((issued) => issued.role !== role))
    throw new IdentityError('NODE_EXISTS', 'this node has another role; evict it, and let it join with a new token')
  if (renewsTooOften({ certificates }, now))
    throw new IdentityError(
      'RENEWALS_TOO_MANY',
      `the node has ${MAX_LIVE_CERTIFICATES} certificates that are not half over; use the last one, or evict the node`,
    )
}

/**
 * Returns the events that evict a node.
 *
 * @param latestEnd - The latest possible expiry of a certificate that is missing in the state, as after a restore from
 *   a backup.
 */
export function decideEviction(state: CaState, nodeId: NodeId, now: number, latestEnd: number): readonly CaEvent[] {
  if (state.evicted.has(nodeId)) return []
  const certificates = state.certificates.get(nodeId) ?? []
  const at = Math.floor(now / 1000) * 1000
  const end = Math.max(at, latestEnd, ...certificates.map(({ notAfter }) => notAfter))
  const reason = 'privilege-withdrawn'
  const evictions: Eviction[] = [
    { kind: 'node', nodeId, reason, at, until: end + EVICTION_MARGIN_MS },
    ...ofCertificates(certificates, reason, at),
  ]
  return [{ type: 'node-evicted', nodeId }, ...evictionBook.decide(state.book, { type: 'add', evictions })]
}
