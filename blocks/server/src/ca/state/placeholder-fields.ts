// `openCa` shares three state machines with a manager: `membership`, `evictionBook` and `clusterAuthority`. They ask for
// facts that `openCa` does not store or need. This file supplies a stand-in value for each of them, and says why.

import type { ClusterId, NodeId, Role } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { Eviction } from '@leastwise/identity/eviction/eviction.ts'
import { DEFAULT_LIFETIME_MS } from '@leastwise/identity/issuing/lifetime.ts'
import { type EvictionBook, type EvictionEvent, evictionBook } from '@leastwise/membership/eviction/eviction-book.ts'
import { membership, withAdmittedNode } from '@leastwise/membership/membership/membership.ts'
import { type Membership, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import { type AuthorityState, clusterAuthority } from '@leastwise/membership/rotation/authority-state.ts'
import type { FoundedAuthority } from '@leastwise/membership/rotation/founded.ts'
import type { RotationCommand, RotationEvent } from '@leastwise/membership/rotation/rotation-messages.ts'

/** What `openCa` keeps of a request for a certificate, in place of the CSR. A retry has the same summary. */
export const summarizeRequest = (keyHash: string, lifetimeMs: number): string => `${keyHash} ${lifetimeMs}`

/**
 * Returns the request for a node's last certificate. The field `csr` of the record holds its summary. Release 0.4 has
 * stored none, so the lifetime is then `NaN`.
 */
export function lastRequestOf({ csr: summary }: NodeRecord): { readonly summary: string; readonly lifetimeMs: number } {
  const [, lifetimeText] = summary.split(' ')
  return { summary, lifetimeMs: Number(lifetimeText) }
}

interface NodeRequest {
  readonly nodeId: NodeId
  readonly role: Role
  readonly summary: string
  /** How the node has joined. It counts only for a new node. */
  readonly origin: { readonly at: number; readonly tokenId?: string }
}

/** A manager records a request before it signs. `openCa` stores only the certificate, and derives this step from it. */
export function withRequest(members: Membership, { nodeId, role, summary, origin }: NodeRequest): Membership {
  // `openCa` compares keys by the stored certificate, so it needs no hash of the key.
  const request = { nodeId, csr: summary, publicKeyHash: '' }
  // A node that was forgotten may return with another role, and is then admitted again.
  const isKnown = nodeOf(members, nodeId)?.role === role
  if (isKnown) return membership.evolve(members, { type: 'renewal-received', ...request })
  // `openCa` places no tasks, so it never pauses or drains a node.
  return withAdmittedNode(members, { type: 'node-admitted', ...request, role, availability: 'active', ...origin })
}

/** `openCa` keeps an evicted id for ever, so this entry needs no times. The book of evictions has them, and the reason. */
export const withEvictedId = (members: Membership, nodeId: NodeId): Membership =>
  membership.evolve(members, { type: 'node-evicted', nodeId, reason: '', at: 0, until: 0 })

/**
 * Adds evictions that follow from a stored event. It is too late to refuse that event, so the book gets the size 0
 * here, and its limit cannot apply.
 */
export const addBeyondLimit = (book: EvictionBook, evictions: readonly Eviction[]): readonly EvictionEvent[] =>
  evictionBook.decide({ ...book, size: 0 }, { type: 'add', evictions })

/** A root as the authority gets it. The CA's own state has the key. */
export const rootWithoutKey = (certificate: string): { readonly certificate: string; readonly privateKey: null } => ({
  certificate,
  privateKey: null,
})

/**
 * Founds the authority with its first root. The lifetime and the time are stand-ins: the lifetime of certificates is an
 * option of each start, and nothing reads the time of the founding.
 */
export const withFirstRoot = (clusterId: ClusterId, certificate: string): AuthorityState =>
  clusterAuthority.evolve(clusterAuthority.initial, {
    type: 'authority-founded',
    clusterId,
    ...rootWithoutKey(certificate),
    lifetimeMs: DEFAULT_LIFETIME_MS,
    at: 0,
  })

/**
 * Decides a step of a rotation. The decider wants a root to last for a whole lifetime of certificates. `openCa`
 * shortens a certificate to the end of its root instead, so it passes the lifetime 1. The decider also refuses a
 * rotation while the bridges would not fit into a chain. `openCa` leaves those out instead, so it passes them as ended.
 */
export function decideRotation(authority: FoundedAuthority, command: RotationCommand): readonly RotationEvent[] {
  const bridges = authority.bridges.map((bridge) => ({ ...bridge, until: 0 }))
  return clusterAuthority.decide({ ...authority, lifetimeMs: 1, bridges }, command) as readonly RotationEvent[]
}

/** Says that a node uses a root. `notAfter` is 0, because only a manager needs it, to extend its cross-signed root. */
export const observeNode = (nodeId: string, rootId: string, now: number): RotationCommand => ({
  type: 'observe',
  nodes: [{ nodeId, rootId, notAfter: 0 }],
  now,
})

/** Ends a rotation in one step, because `openCa` does not wait for the tokens of the old root. */
export const finishAndClose = (at: number, bridgeUntil: number): readonly RotationEvent[] => [
  { type: 'rotation-finished', at, bridgeUntil, tokensUntil: 0 },
  { type: 'rotation-closed', at },
]
