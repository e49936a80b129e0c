import { lookUpEntry } from '@leastwise/base'
import { systemDigest, systemRandom } from '@leastwise/base/node/crypto.ts'
import { evictionOf, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { joinBundlesOf } from '@leastwise/membership/rotation/bundles.ts'
import { type IdentityStanding, rootDigestOfToken } from '@leastwise/peer'
import { createJoinToken } from '@leastwise/tokens/join-token.ts'
import { trustDigestOf } from '@leastwise/tokens/trust-digest.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { joinRuleNodeOf } from '../../state/parts/identity/join-rules.ts'
import { isAutomaticRemoval } from '../temporary/departure.ts'

/** Returns the digest with which a worker of a join rule verifies its manager. */
export function clusterDigestOf(state: ClusterState, now: number): string {
  const bundle = new TextEncoder().encode(joinBundlesOf(requireFoundedAuthority(state), now)[0])
  const trustDigest = trustDigestOf(bundle, systemDigest)
  return rootDigestOfToken(createJoinToken({ trustDigest, random: systemRandom }).token)
}

/** Whether the managers have removed a node by themselves. False if an operator has removed it, or if it has left. */
export function wasRemovedAutomatically({ membership }: ClusterState, nodeId: string): boolean {
  return isAutomaticRemoval(evictionOf(membership, nodeId)?.reason)
}

/** Returns the standing of a worker's identity. `rule` is empty unless the worker was started with a rule. */
export function standingOfIdentity(
  state: ClusterState,
  { nodeId, serial, rule }: { readonly nodeId: string; readonly serial: string; readonly rule: string },
): IdentityStanding {
  const node = nodeOf(state.membership, nodeId)
  if (node === null)
    return evictionOf(state.membership, nodeId) === null || wasRemovedAutomatically(state, nodeId) ? 'lost' : 'removed'
  // A permanent node has joined with a token. It may stay if the rule would put it into the same zone.
  const fitsRule =
    node.removeAfterMs === undefined
      ? node.zone === lookUpEntry(state.joinRules.rules, rule)?.zone
      : joinRuleNodeOf(state.joinRules, nodeId)?.rule === rule
  if (!fitsRule && rule !== '') return 'other-rule'
  return node.accepted?.some((one) => one.serial === serial) === true ? 'member' : 'lost'
}
