import { isDeepStrictEqual } from 'node:util'
import { lookUpEntry, valuesOfMap } from '@leastwise/base'
import {
  ClusterError,
  createJoinRule,
  type JoinRuleAnswer,
  listJoinRules,
  type NewJoinRule,
  removeJoinRule,
} from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { joinAudienceOf } from '@leastwise/peer'
import { buildJoinRule } from '../../nodes/join-rules/define-rule.ts'
import {
  admitsJobsOfStrangers,
  isGitHubRuleWithoutEvent,
  namesGitHubWorkflow,
} from '../../nodes/join-rules/github-events.ts'
import { findIssuerFileProblems } from '../../nodes/join-rules/issuer-files.ts'
import { clusterDigestOf } from '../../nodes/join-rules/standing.ts'
import { buildNodeRemovalCommands } from '../../nodes/temporary/departure.ts'
import { REMOVALS_PER_LOG_ENTRY } from '../../nodes/temporary/remove-absent.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { countJoinRuleNodes, type JoinRule, rightsOfRule } from '../../state/parts/identity/join-rules.ts'
import { createdByFieldOf } from '../../state/parts/identity/makers.ts'
import { listJobs } from '../../state/rights/follow-credentials.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import { answerUnpagedList } from '../lists.ts'
import type { OperationContext } from '../operation-context.ts'
import { listMadeBy, planMakerRecord } from '../rights/made-credentials.ts'

// Limit: rules. Beyond it: `USAGE`.
const MAX_JOIN_RULES = 256

const OPEN_RULE_WARNING =
  'the rule also admits GitHub jobs that a stranger can start, such as by pull_request_target; to refuse them, create it again'

const NAMED_WORKFLOW_WARNING =
  'the rule admits every event of its workflow or environment; if a stranger can cause one, such as pull_request_target, remove the rule and create it with the claim event_name'

/** The options that a second `create` replaces, with their flags. */
const REPLACEABLE_OPTIONS = [
  ['maxNodes', '--max-nodes'],
  ['labels', '--label'],
  ['keys', '--keys'],
  ['caFile', '--issuer-ca-file'],
  ['tokenFile', '--issuer-token-file'],
] as const

function toJoinRuleAnswer(
  state: ClusterState,
  stored: JoinRule,
  now: number,
  problems: readonly string[] = [],
): JoinRuleAnswer {
  const { keys, checksGitHubEvent: _, readOnly: _stored, ...rule } = stored
  const openWarning = namesGitHubWorkflow(stored) ? NAMED_WORKFLOW_WARNING : OPEN_RULE_WARNING
  const warnings = [...(admitsJobsOfStrangers(stored) ? [openWarning] : []), ...problems]
  return {
    ...rule,
    ...rightsOfRule(stored),
    claims: { ...rule.claims },
    ...(rule.labels && { labels: { ...rule.labels } }),
    nodes: countJoinRuleNodes(state.joinRules, rule.name),
    ...createdByFieldOf(state.makers, 'join-rule', rule.name),
    hasKeys: keys !== undefined,
    audience: joinAudienceOf(requireFoundedAuthority(state).clusterId),
    cluster: clusterDigestOf(state, now),
    ...(warnings.length === 0 ? {} : { warnings }),
  }
}

/** Returns a message for each option of the earlier rule that a call has reset because the call does not repeat it. */
const listResetOptions = (before: JoinRule | null, after: JoinRule, given: NewJoinRule): readonly string[] =>
  REPLACEABLE_OPTIONS.filter(
    ([name]) => before !== null && given[name] === undefined && !isDeepStrictEqual(before[name], after[name]),
  ).map(
    ([name, flag]) =>
      `the rule had ${name} (${flag}), which this call has reset; to keep it, create the rule again with it`,
  )

/** Adds the check of GitHub's events to a rule. A rule that names its workflow gets no check. */
const withGitHubEventCheck = (rule: JoinRule): JoinRule =>
  isGitHubRuleWithoutEvent(rule) && !namesGitHubWorkflow(rule) ? { ...rule, checksGitHubEvent: true } : rule

/** Returns the commands that create a rule, or change the stored one. A repetition gives none. */
export function buildSetJoinRuleCommands({ joinRules }: ClusterState, rule: JoinRule): readonly ClusterCommand[] {
  const before = lookUpEntry(joinRules.rules, rule.name)
  if (before === null) {
    if (countJoinRuleNodes(joinRules, rule.name) > 0)
      throw new ClusterError('JOIN_RULE_EXISTS', 'a removed rule of this name still has nodes; remove it again')
    if (joinRules.rules.size >= MAX_JOIN_RULES)
      throw new ClusterError('USAGE', `the cluster has ${MAX_JOIN_RULES} join rules; remove one`)
    return [
      { part: 'joinRules', command: { type: 'set', rule } },
      // The current time is recorded in the log as a trusted time. The rule's nodes are temporary, and the evictions of
      // temporary nodes expire according to that trusted time.
      { part: 'absences', command: { type: 'note-time', past: rule.createdAt } },
    ]
  }
  if (before.operator !== rule.operator)
    throw new ClusterError(
      'JOIN_RULE_EXISTS',
      `a rule of this name admits ${before.operator ? 'operators' : 'workers'}; remove it, or choose another name`,
    )
  if (before.issuer !== rule.issuer || before.zone !== rule.zone || !isDeepStrictEqual(before.claims, rule.claims))
    throw new ClusterError(
      'JOIN_RULE_EXISTS',
      'a rule of this name has another issuer, other claims or another zone; remove it, or choose another name',
    )
  // The jobs that have logged in would keep their rights.
  if (before.ownZoneOnly !== rule.ownZoneOnly || before.publishOnly !== rule.publishOnly)
    throw new ClusterError(
      'JOIN_RULE_EXISTS',
      'a rule of this name gives other rights; remove it, or choose another name',
    )
  // With a later change, the JWT of a node that was already removed would become valid again.
  if (before.reusableJwts !== rule.reusableJwts)
    throw new ClusterError(
      'JOIN_RULE_EXISTS',
      'a rule of this name differs in reusableJwts (--reusable-jwts); remove it, or choose another name',
    )
  // A stored check of GitHub's events stays. Release 0.4 has also given it to a rule that names its workflow.
  const storedCheck = before.checksGitHubEvent === true ? { checksGitHubEvent: true as const } : {}
  const next = { ...rule, ...storedCheck, createdAt: before.createdAt }
  return isDeepStrictEqual(before, next) ? [] : [{ part: 'joinRules', command: { type: 'set', rule: next } }]
}

/** Removes all nodes whose join rule no longer exists. */
export async function removeNodesOfRemovedJoinRules({ store, now, recheck }: OperationContext): Promise<void> {
  const listNodesWithoutRule = ({ joinRules, membership }: ClusterState) =>
    [...valuesOfMap(joinRules.nodes)].filter(
      ({ nodeId, rule }) => lookUpEntry(joinRules.rules, rule) === null && nodeOf(membership, nodeId) !== null,
    )
  for (let after = store.state(); listNodesWithoutRule(after).length > 0;)
    after = await store.commit((state) =>
      listNodesWithoutRule(state)
        .slice(0, REMOVALS_PER_LOG_ENTRY)
        .flatMap(({ nodeId }) => buildNodeRemovalCommands(state, nodeId, 'its join rule was removed', now())),
    )
  recheck()
}

export function createJoinRuleHandlers(context: OperationContext): readonly OperationHandler[] {
  const { store, now } = context
  return [
    defineHandler(createJoinRule, async (given) => {
      const rule = buildJoinRule(given, now())
      // A problem with a file is only a warning, because the file may be mounted later.
      const fileProblems = await findIssuerFileProblems(rule)
      const recordMaker = planMakerRecord(store.caller, 'join-rule', rule.name)
      let reset: readonly string[] = []
      const state = await store.commit((latest) => {
        reset = listResetOptions(lookUpEntry(latest.joinRules.rules, rule.name), rule, given)
        const commands = buildSetJoinRuleCommands(latest, withGitHubEventCheck(rule))
        return commands.length === 0 ? [] : [...commands, ...recordMaker(latest)]
      })
      const stored = lookUpEntry(state.joinRules.rules, rule.name) ?? rule
      return toJoinRuleAnswer(state, stored, now(), [...fileProblems, ...reset])
    }),
    defineHandler(listJoinRules, (input) => {
      const state = store.state()
      const rules = [...valuesOfMap(state.joinRules.rules)].sort((a, b) => (a.name < b.name ? -1 : 1))
      return answerUnpagedList(
        input,
        rules.map((rule) => toJoinRuleAnswer(state, rule, now())),
      )
    }),
    defineHandler(removeJoinRule, async ({ name }) => {
      if (lookUpEntry(store.state().joinRules.rules, name) === null) await store.fence?.()
      const { joinRules } = store.state()
      const nodes = countJoinRuleNodes(joinRules, name)
      if (lookUpEntry(joinRules.rules, name) === null && nodes === 0)
        throw new ClusterError('JOIN_RULE_UNKNOWN', 'no join rule has this name; list the rules')
      // The rule is removed first, so that no node joins or renews while later log entries remove the nodes.
      let operatorIds: readonly string[] = []
      await store.commit((state) => {
        operatorIds = listJobs(state, name).map(({ operatorId }) => operatorId)
        return [{ part: 'joinRules', command: { type: 'remove', name } }]
      })
      await removeNodesOfRemovedJoinRules(context)
      const made = listMadeBy(store.state(), { operatorIds, rules: [name] }, now())
      if (made.credentials.length + made.nodes.length === 0) return { name, nodes }
      return { name, nodes, left: { tokens: made.credentials.map(({ id }) => id), nodes: made.nodes } }
    }),
  ]
}
