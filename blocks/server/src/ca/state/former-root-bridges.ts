// A rotation does not wait for an expired worker, which may still return within its grace period. Such a worker trusts
// only the former root. So the CA keeps the cross-signed root after the rotation, as a bridge to that former root:
//
// - The chain of each server has the bridge, so that the worker can verify its server.
// - The worker's new chain has it too, so that the worker accepts that chain, and then the new root in a list.
//
// The CA itself never trusts the former root again. An exposed rotation leaves no bridge.

import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { MAX_CHAIN_CERTIFICATES, parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import type { Role } from '@leastwise/identity/certificate/names/node-identity.ts'
import { namesIssuer } from '@leastwise/identity/verifying/path.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import type { RootBridge } from '@leastwise/membership/rotation/rotation-state.ts'
import { BRIDGE_MS } from './bridge-time.ts'
import { authorityOf, type CaState, type CaTimes } from './events.ts'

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

/** Returns the bridges up to the oldest root that the node's last chain leads to. The node may trust only that root. */
function bridgesToLastChain({ certificate }: NodeRecord, bridges: readonly RootBridge[]): readonly RootBridge[] {
  const chainPem = certificate ?? ''
  if (bridges.length === 0 || chainPem === '') return []
  const chain = parseCertificateChain(chainPem)
  const oldestIndex = bridges.findLastIndex((bridge) => {
    const formerRoot = parseCertificate(bridge.certificate)
    return chain.some((member) => namesIssuer(member, formerRoot))
  })
  return bridges.slice(0, oldestIndex + 1)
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
  if (role === 'manager') return bridges
  if (node === null) return []
  const neededBridges = bridgesToLastChain(node, bridges)
  if (isReturning) return neededBridges
  // After the end of a rotation, only a return gives a worker a chain that leads to the former root.
  const lastIssuedAt = node.certificates.at(-1)?.at ?? 0
  const hasReturned = neededBridges.some(({ until }) => lastIssuedAt >= until - BRIDGE_MS)
  return hasReturned ? neededBridges : []
}

/** Whether the node's last chain lacks one of these bridges, although it has room for it. */
export function lacksBridge({ certificate }: NodeRecord, bridges: readonly RootBridge[]): boolean {
  const chain = certificate ?? ''
  const missingBridges = bridges.filter(({ crossSigned }) => !chain.includes(crossSigned))
  return withBridges(chain, missingBridges) !== chain
}

/** Appends the bridges to a chain in PEM. Peers refuse a longer chain, so the oldest bridges may be left out. */
export function withBridges(chain: string, bridges: readonly Pick<RootBridge, 'crossSigned'>[]): string {
  const chainLength = chain.split('-----BEGIN ').length - 1
  const fittingBridges = bridges.slice(0, MAX_CHAIN_CERTIFICATES - chainLength)
  return chain + fittingBridges.map(({ crossSigned }) => crossSigned).join('')
}
