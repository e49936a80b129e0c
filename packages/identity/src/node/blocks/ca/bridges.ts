// A rotation does not wait for an expired worker, which may still return within its grace period. Such a worker trusts
// only the former root. So the CA keeps the cross-signed root after the rotation, as a bridge to that former root:
//
// - The chain of each server has the bridge, so that the worker can verify its server.
// - The worker's new chain has it too, so that the worker accepts that chain, and then the new root in a list.
//
// The CA itself never trusts the former root again. An exposed rotation leaves no bridge.

import type { Role } from '../../../certificate/node-identity.ts'
import { EVICTION_LIST_LIFETIME_MS } from '../../../eviction/list-codec.ts'
import type { NodeRecord } from '../../../membership/node-record.ts'
import { MAX_RECOVERY_GRACE_MS } from '../../../recovery/recoveries.ts'
import type { RootBridge } from '../../../rotation/rotation-state.ts'
import { MAX_CHAIN_CERTIFICATES } from '../../../verifying/chain.ts'
import { authorityOf, type CaState, type CaTimes } from './ca-events.ts'

/** The longest grace period, because a restart may raise `graceMs`, and a day for the last worker to get a list. */
// Limit: time after a root rotation of `openCa` in which a worker that has missed it can return.
export const BRIDGE_MS: number = MAX_RECOVERY_GRACE_MS + EVICTION_LIST_LIFETIME_MS

/** Returns the bridges that lead back from the current root without a gap, the newest first. */
export function bridgesOf(state: CaState, { trustedTime }: CaTimes): readonly RootBridge[] {
  const { bridges, rotation } = authorityOf(state)
  // Each bridge begins at the current root, so it is of no use once that root's key has leaked.
  if (rotation?.policy.isExposed === true) return []
  const gapIndex = bridges.findIndex(
    ({ certificate, until }, index) => until <= trustedTime || certificate !== state.formerRoots.at(-1 - index),
  )
  return gapIndex === -1 ? bridges : bridges.slice(0, gapIndex)
}

/** Whether the node's last certificate was issued with this bridge, after the end of its rotation. */
function hasCrossed({ certificate, certificates }: NodeRecord, { crossSigned, until }: RootBridge): boolean {
  const issuedAt = certificates.at(-1)?.at ?? 0
  return issuedAt >= until - BRIDGE_MS && certificate?.includes(crossSigned) === true
}

interface ChainHolder {
  readonly role: Role
  readonly node: NodeRecord | null
  /** Whether the node asks without a valid certificate. */
  readonly isReturning: boolean
}

/**
 * Returns the bridges for a node's next chain. A worker that has returned keeps them at its renewals, because it may
 * not have the new root yet. A new worker gets none, so that it cannot join with a former root.
 */
export function bridgesFor(state: CaState, holder: ChainHolder, times: CaTimes): readonly RootBridge[] {
  const { role, node, isReturning } = holder
  const bridges = bridgesOf(state, times)
  if (role === 'manager' || isReturning) return bridges
  const hasReturned = node !== null && bridges.some((bridge) => hasCrossed(node, bridge))
  return hasReturned ? bridges : []
}

/** Whether the node's last chain lacks one of these bridges, although it has room for it. */
export function lacksBridge({ certificate }: NodeRecord, bridges: readonly RootBridge[]): boolean {
  const chain = certificate ?? ''
  const missingBridges = bridges.filter(({ crossSigned }) => !chain.includes(crossSigned))
  return withBridges(chain, missingBridges) !== chain
}

/** Appends the bridges to a chain in PEM. Peers refuse a longer chain, so the oldest bridges may be left out. */
export function withBridges(chain: string, bridges: readonly RootBridge[]): string {
  const chainLength = chain.split('-----BEGIN ').length - 1
  const fittingBridges = bridges.slice(0, MAX_CHAIN_CERTIFICATES - chainLength)
  return chain + fittingBridges.map(({ crossSigned }) => crossSigned).join('')
}
