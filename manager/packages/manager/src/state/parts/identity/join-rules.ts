import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import { type NodeLabels } from '@leastwise/contract'
import { describeReachOfNewWorker, describeReachOfOperator } from '../../secrets/reach.ts'
import type { StatePart } from '../../state-part.ts'
import { say, verbatim, type Wording, withWhy } from '../../wording/wording.ts'
import { parseRights, type StoredRights } from './rights.ts'

export interface JoinRule extends StoredRights {
  readonly name: string
  readonly issuer: string
  readonly claims: Readonly<Record<string, string>>
  /** Set if the rule admits operators, and no nodes. `rightsOfRule` gives their rights. */
  readonly operator?: true
  readonly labels?: NodeLabels
  readonly maxNodes: number
  /** A JWK Set as JSON. */
  readonly keys?: string
  readonly caFile?: string
  readonly tokenFile?: string
  /** Set if the rule refuses GitHub jobs that a stranger can start. A rule that release 0.3 has stored lacks it. */
  readonly checksGitHubEvent?: true
  /** Set if one JWT may join several times. */
  readonly reusableJwts?: true
  readonly createdAt: number
}

/** A stored rule with `ownZoneOnly` also has `readOnly`. That mark is part of the stored form, and limits nothing. */
export const rightsOfRule = (rule: JoinRule): StoredRights =>
  parseRights(rule.ownZoneOnly ? { ...rule, readOnly: false } : rule)

/** A node that has joined through a join rule. */
export interface JoinRuleNode {
  readonly nodeId: string
  readonly rule: string
  readonly subject: string
  /** The id of the {@link JoinInstance} with which the node has joined. */
  readonly instance: string
  readonly isPod: boolean
  /** The hash of the key with which the node has joined. */
  readonly keyHash: string
  /** The hash of the rejoin secret in the node's directory. A join from release 0.3 lacks it. */
  readonly secretHash?: string
}

/**
 * The record that a join rule has accepted a JWT of a Kubernetes pod, or a JWT with a given `jti` (JWT id). The record
 * is kept after the node and the rule are removed, so that no JWT is used twice.
 */
export interface JoinInstance {
  /**
   * A hash of the issuer together with the pod's uid, the `jti`, or else the whole content of the JWT. With
   * `reusableJwts`, the removal of a node adds a record for its rule and subject.
   */
  readonly id: string
  /** The last node that has used this pod or `jti`. The node may have been removed since then. */
  readonly nodeId: string
  /** The `iat` of the newest accepted JWT, in epoch milliseconds. */
  readonly issuedAt: number
  /**
   * Present if an operator has removed the pod's node, which bans the pod. The value is the name of that node's join
   * rule. The ban ends when that rule is removed.
   */
  readonly bannedBy?: string
  /** The `secretHash` of the node `nodeId`. Only a worker with that secret can use the JWTs of this record again. */
  readonly secretHash?: string
}

export interface JoinRules {
  readonly rules: ImmutableMap<JoinRule>
  readonly nodes: ImmutableMap<JoinRuleNode>
  readonly instances: ImmutableMap<JoinInstance>
  /** An index of `nodes` by `keyHash`. */
  readonly nodesByKey: ImmutableMap<JoinRuleNode>
  /** The number of `nodes` for each rule that has any. */
  readonly counts: ImmutableMap<number>
}

export type JoinRuleEvent =
  | { readonly type: 'join-rule-set'; readonly rule: JoinRule }
  | { readonly type: 'join-rule-removed'; readonly name: string }
  | { readonly type: 'rule-node-joined'; readonly node: JoinRuleNode }
  | { readonly type: 'join-instance-recorded'; readonly instance: JoinInstance }
  | { readonly type: 'join-instances-forgotten'; readonly issuedBefore: number }

/**
 * A command for the join rules. For `set`, `add-node` and `use-instance`, the caller must check the join rule in the
 * same commit.
 */
export type JoinRuleCommand =
  | { readonly type: 'set'; readonly rule: JoinRule }
  | { readonly type: 'add-node'; readonly node: JoinRuleNode }
  | { readonly type: 'use-instance'; readonly instance: JoinInstance }
  | { readonly type: 'remove'; readonly name: string }
  /** Bans the pod of a node. The command does nothing if the node did not join as a pod. */
  | { readonly type: 'ban'; readonly nodeId: string }
  | { readonly type: 'forget-ended'; readonly now: number }

// Limit: lead of the issuer's clock. Beyond it: `JOIN_JWT_REJECTED`.
export const MAX_ISSUER_CLOCK_AHEAD_MS = 60_000

// Limit: time from `iat` to `exp` of a JWT. Beyond it: `JOIN_JWT_REJECTED`.
export const MAX_JWT_LIFETIME_MS = 86_400_000

/**
 * The record of a pod or `jti` is kept this long after its JWTs have expired, because the clock of a manager may be
 * behind.
 */
const JOIN_INSTANCE_CLOCK_MARGIN_MS = 3_600_000

export const joinRuleNodeOf = ({ nodes }: JoinRules, nodeId: string): JoinRuleNode | null => lookUpEntry(nodes, nodeId)

export const countJoinRuleNodes = ({ counts }: JoinRules, rule: string): number => lookUpEntry(counts, rule) ?? 0

/** Drops the record of an evicted node. */
export function withoutJoinRuleNode(state: JoinRules, nodeId: string): JoinRules {
  const node = joinRuleNodeOf(state, nodeId)
  if (node === null) return state
  const left = countJoinRuleNodes(state, node.rule) - 1
  return {
    ...state,
    nodes: withoutEntry(state.nodes, nodeId),
    nodesByKey: withoutEntry(state.nodesByKey, node.keyHash),
    counts: left === 0 ? withoutEntry(state.counts, node.rule) : withEntry(state.counts, node.rule, left),
  }
}

const listExpiredJoinInstances = (state: JoinRules, issuedBefore: number): readonly JoinInstance[] =>
  [...valuesOfMap(state.instances)].filter(
    ({ id, nodeId, issuedAt, bannedBy }) =>
      issuedAt < issuedBefore && bannedBy === undefined && joinRuleNodeOf(state, nodeId)?.instance !== id,
  )

function decide(state: JoinRules, command: JoinRuleCommand): readonly JoinRuleEvent[] {
  switch (command.type) {
    case 'set':
      return [{ type: 'join-rule-set', rule: command.rule }]
    case 'remove':
      return lookUpEntry(state.rules, command.name) === null ? [] : [{ type: 'join-rule-removed', name: command.name }]
    case 'add-node':
      return [{ type: 'rule-node-joined', node: command.node }]
    case 'use-instance': {
      const { instance } = command
      const known = lookUpEntry(state.instances, instance.id)
      if (known === null) return [{ type: 'join-instance-recorded', instance }]
      const isSameWorker = known.secretHash !== undefined && known.secretHash === instance.secretHash
      if (known.issuedAt >= instance.issuedAt && !isSameWorker) return []
      // If a member has joined with this `jti`, the record keeps that node.
      const isTaken = joinRuleNodeOf(state, known.nodeId)?.instance === known.id
      const next = { ...(isTaken ? known : instance), issuedAt: Math.max(known.issuedAt, instance.issuedAt) }
      const isUnchanged = next.nodeId === known.nodeId && next.issuedAt === known.issuedAt
      return isUnchanged ? [] : [{ type: 'join-instance-recorded', instance: next }]
    }
    case 'ban': {
      const node = joinRuleNodeOf(state, command.nodeId)
      const known = node?.isPod === true ? lookUpEntry(state.instances, node.instance) : null
      if (node === null || known === null || lookUpEntry(state.rules, node.rule) === null) return []
      return [{ type: 'join-instance-recorded', instance: { ...known, bannedBy: node.rule } }]
    }
    case 'forget-ended': {
      const issuedBefore = command.now - MAX_JWT_LIFETIME_MS - JOIN_INSTANCE_CLOCK_MARGIN_MS
      const isAnyEnded = listExpiredJoinInstances(state, issuedBefore).length > 0
      return isAnyEnded ? [{ type: 'join-instances-forgotten', issuedBefore }] : []
    }
  }
}

function evolve(state: JoinRules, event: JoinRuleEvent): JoinRules {
  switch (event.type) {
    case 'join-rule-set':
      return { ...state, rules: withEntry(state.rules, event.rule.name, event.rule) }
    case 'join-rule-removed': {
      let { instances } = state
      for (const { bannedBy, ...instance } of valuesOfMap(state.instances))
        if (bannedBy === event.name) instances = withEntry(instances, instance.id, instance)
      return { ...state, instances, rules: withoutEntry(state.rules, event.name) }
    }
    case 'rule-node-joined': {
      const { node } = event
      return {
        ...state,
        nodes: withEntry(state.nodes, node.nodeId, node),
        nodesByKey: withEntry(state.nodesByKey, node.keyHash, node),
        counts: withEntry(state.counts, node.rule, countJoinRuleNodes(state, node.rule) + 1),
      }
    }
    case 'join-instance-recorded':
      return { ...state, instances: withEntry(state.instances, event.instance.id, event.instance) }
    case 'join-instances-forgotten': {
      const ended = listExpiredJoinInstances(state, event.issuedBefore)
      return { ...state, instances: ended.reduce((left, { id }) => withoutEntry(left, id), state.instances) }
    }
  }
}

/**
 * The state of the join rules. The limits on rules, nodes, renewals and evictions also limit the size of this state.
 */
export const joinRulesStatePart: StatePart<JoinRules, JoinRuleCommand, JoinRuleEvent> = {
  initial: {
    rules: emptyImmutableMap(),
    nodes: emptyImmutableMap(),
    instances: emptyImmutableMap(),
    nodesByKey: emptyImmutableMap(),
    counts: emptyImmutableMap(),
  },
  decide,
  evolve,

  *history({ rules, nodes, instances }) {
    for (const rule of valuesOfMap(rules)) yield { type: 'join-rule-set', rule }
    for (const node of valuesOfMap(nodes)) yield { type: 'rule-node-joined', node }
    for (const instance of valuesOfMap(instances)) yield { type: 'join-instance-recorded', instance }
  },

  *readers({ rules }, question) {
    for (const rule of valuesOfMap(rules)) {
      const reach = rule.operator
        ? describeReachOfOperator(question, rightsOfRule(rule))
        : describeReachOfNewWorker(question, rule.zone)
      const holder = `the holder of a matching JWT of ${rule.issuer}${rule.operator ? ' becomes an operator;' : ''}`
      if (reach !== null) yield withWhy({ kind: 'join-rule', id: rule.name }, say`${verbatim(holder)} ${reach}`)
    }
  },

  incidents: {
    *breakIn(state, { nodeId, isManager }) {
      const joined = joinRuleNodeOf(state, nodeId)
      for (const { name, issuer } of valuesOfMap(state.rules)) {
        const step = (why: Wording, ...words: readonly string[]) =>
          withWhy({ kind: 'join-rule', id: name, command: ['join-rule', ...words] }, why)
        // The manager may also have replaced the keys of a rule that looks unchanged. So every rule is removed.
        if (isManager)
          yield {
            commands: [{ type: 'remove', name }],
            step: step(
              say`the manager may have made or changed it, to let in workers by JWTs of ${verbatim(issuer)}`,
              'rm',
              name,
            ),
          }
        // The removal of its node bans a pod.
        else if (joined?.rule === name && !joined.isPod)
          yield {
            step: step(
              say`a thief can join again with a new JWT; end the machine's access to ${verbatim(issuer)}`,
              'ls',
            ),
          }
      }
    },
    *restore({ rules }) {
      if (rules.size > 0)
        yield {
          step: {
            kind: 'join-rule',
            id: 'all',
            why: 'Join rules that were removed since admit nodes again, and JWTs that were used since work once more',
            command: ['join-rule', 'ls'],
          },
        }
    },
    retirement: { unaffected: 'Join rules hold only public keys.' },
  },

  kinds: {
    'join-rule-set': { effect: 'takes' },
    'join-rule-removed': { effect: 'takes' },
    'rule-node-joined': { effect: 'gives' },
    'join-instance-recorded': { effect: 'takes' },
    'join-instances-forgotten': { effect: 'gives' },
  },
}
