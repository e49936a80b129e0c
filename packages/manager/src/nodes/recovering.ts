import { createRecoveryChallenges, parseClusterId, planRecovery, proveRecovery } from '@leastwise/identity'
import { systemDigest, systemRandom, systemVerifier } from '@leastwise/identity/node'
import { type RecoveryPort, SwarmError } from '@leastwise/swarm'
import { hashPublicKey } from '@leastwise/tokens'
import type { ManagerComponents } from '../ports/components.ts'
import type { ClusterCommand } from '../state/cluster-state.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import { joinRuleNodeOf } from '../state/parts/identity/join-rules.ts'
import { checkIdentityNotDuplicated } from './duplicated-identity.ts'

export type RecoveryPortOptions = Pick<ManagerComponents, 'issuing' | 'now' | 'store'>

/** Restores the identity of a node whose certificate has expired, or makes the node wait for an operator's approval. */
export function createRecoveryPort({ store, issuing, now }: RecoveryPortOptions): RecoveryPort {
  const challenges = createRecoveryChallenges({ random: systemRandom, digest: systemDigest })
  return {
    challenge: () => challenges.create(now()),
    recover: async (request) => {
      const asked = { ...request, csr: new TextDecoder('utf-8').decode(request.csr) }
      const state = store.state()
      const clusterId = parseClusterId(requireFoundedAuthority(state).clusterId)
      const world = { challenges, verifier: systemVerifier, digest: systemDigest, now: now() }
      const proven = await proveRecovery(asked, { ...world, ...state, clusterId })
      const publicKeyHash = hashPublicKey(proven.publicKey, systemDigest)
      const outcome: { refusal: Error | null } = { refusal: null }
      await store.commit((latest): readonly ClusterCommand[] => {
        checkIdentityNotDuplicated(latest, proven.nodeId)
        if (joinRuleNodeOf(latest.joinRules, proven.nodeId) !== null)
          throw new SwarmError('JOIN_JWT_REJECTED', 'a node of a join rule cannot recover; let it join again')
        const plan = planRecovery(proven, { ...latest, publicKeyHash, now: now() })
        outcome.refusal = plan.refusal
        return [
          ...plan.membership.map((command) => ({ part: 'membership', command }) as const),
          ...plan.recoveries.map((command) => ({ part: 'recoveries', command }) as const),
        ]
      })
      if (outcome.refusal !== null) throw outcome.refusal
      await issuing.issueOrRetry(proven.nodeId)
      return { nodeId: proven.nodeId }
    },
  }
}
