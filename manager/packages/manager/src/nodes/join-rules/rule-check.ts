import { isDeepStrictEqual } from 'node:util'
import { lookUpEntry } from '@leastwise/base'
import { asError, errorCodeOf } from '@leastwise/contract'
import { joinAudienceOf } from '@leastwise/peer'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import type { JoinRule } from '../../state/parts/identity/join-rules.ts'
import type { JoinRefusalReporter } from '../join-refusals.ts'
import { JoinRefusal } from './refusal.ts'
import type { createJwtVerifier, VerifiedJwt } from './verify-jwt.ts'

export interface RuleCheckOptions extends Pick<ManagerComponents, 'now' | 'store'> {
  readonly joinRefusals: Pick<JoinRefusalReporter, 'report'>
}

export function requireJoinRule(
  { joinRules }: ClusterState,
  name: string,
  who: 'operator' | 'worker' = 'worker',
): JoinRule {
  const rule = lookUpEntry(joinRules.rules, name)
  if (rule === null) throw new JoinRefusal('rule-unknown', `the ${who} names a rule that does not exist`)
  if ((rule.operator ? 'operator' : 'worker') !== who)
    throw new JoinRefusal('rule-unknown', `the rule admits no ${who}s`)
  return rule
}

/** Refuses a request whose rule was removed or replaced while its JWT was verified. */
export function checkRuleUnchanged({ joinRules }: ClusterState, rule: JoinRule): void {
  if (!isDeepStrictEqual(lookUpEntry(joinRules.rules, rule.name), rule))
    throw new JoinRefusal('rule-unknown', 'the rule was removed or replaced during the request')
}

/** Creates what the joins of workers and of CI jobs share: the check of a JWT, and the report of a refusal. */
export function createRuleCheck({ store, now, joinRefusals }: RuleCheckOptions) {
  let verifier: Promise<ReturnType<typeof createJwtVerifier>> | null = null
  const verify = async (jwt: string, rule: JoinRule): Promise<VerifiedJwt> => {
    verifier ??= import('./verify-jwt.ts').then((loaded) => loaded.createJwtVerifier(now))
    return await (await verifier)(jwt, rule, joinAudienceOf(requireFoundedAuthority(store.state()).clusterId))
  }
  const announcingRefusal = async <Answer>(
    name: string,
    work: () => Promise<Answer>,
    nodeId?: string,
  ): Promise<Answer> => {
    try {
      return await work()
    } catch (error) {
      const other = errorCodeOf(error) === 'MEMBERSHIP_FULL' ? 'cluster-full' : null
      const reason = error instanceof JoinRefusal ? error.reason : other
      // An unknown rule name is untrusted input, so the event does not include it.
      const rule = lookUpEntry(store.state().joinRules.rules, name)?.name ?? null
      const { message } = asError(error)
      if (reason !== null) joinRefusals.report({ rule, reason, message, ...(nodeId === undefined ? {} : { nodeId }) })
      throw error
    }
  }
  return { verify, announcingRefusal }
}
