import { valuesOfMap } from '@leastwise/base'
import {
  CONDITION_KINDS,
  type Condition,
  conditionIdentityFieldsOf,
  type NodeAnswer,
  type Warning,
} from '@leastwise/contract'
import { listNodes } from '@leastwise/membership/membership/membership-state.ts'
import { certificateValidityOf } from '../../keys/identity-views.ts'
import { currentRootCertificate } from '../../state/founded-cluster.ts'
import { newestAuditNumberOf, oldestAuditNumberOf } from '../../state/parts/audit-trail.ts'
import { TASK_STATES } from '../../state/parts/tasks/task-list.ts'
import { MAX_STORED_BYTES } from '../../state/stored-size.ts'
import { buildRootRotationStatus } from '../keys/root-operations.ts'
import { nodeStateOf } from '../nodes/node-answer.ts'
import type { OperationContext } from '../operation-context.ts'
import { listLiveWarnings, listSecretExpiries, listStateWarnings } from './warnings.ts'
import { NO_EVENTS, NO_WARNINGS } from './zero-counts.ts'

interface MetricSample {
  readonly value: number
  readonly labels?: Readonly<Record<string, string | undefined>>
}

const HISTORIES = ['audit', 'receipts'] as const

const escapeLabelValue = (word: string): string => word.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')

const formatSample = (name: string, { value, labels = {} }: MetricSample): string => {
  const pairs = Object.entries(labels).flatMap(([label, word]) =>
    word === undefined ? [] : `${label}="${escapeLabelValue(word)}"`,
  )
  return `${name}${pairs.length === 0 ? '' : `{${pairs.join(',')}}`} ${value}\n`
}

function formatMetric(
  type: 'counter' | 'gauge',
  name: string,
  help: string,
  samples: readonly MetricSample[] | number,
): string {
  const all = typeof samples === 'number' ? [{ value: samples }] : samples
  if (all.length === 0) return ''
  const full = `leastwise_${name}`
  return `# HELP ${full} ${help}\n# TYPE ${full} ${type}\n${all.map((sample) => formatSample(full, sample)).join('')}`
}

/** Lists all states, so that a state without nodes is reported as 0 and is not missing. */
const zeroCountsByNodeState = (): Record<NodeAnswer['state'], number> => ({
  ready: 0,
  disconnected: 0,
  down: 0,
  duplicated: 0,
  suspended: 0,
  unknown: 0,
})

function formatConditionMetrics(conditions: readonly Condition[]): string {
  const counts = CONDITION_KINDS.map((kind) => ({
    value: conditions.filter((one) => one.kind === kind).length,
    labels: { kind },
  }))
  const each = conditions.map((condition) => {
    const { kind, nodeId: node, rule, secret, service, taskId: task, zone } = conditionIdentityFieldsOf(condition)
    return { value: condition.since / 1000, labels: { kind, node, rule, secret, service, task, zone } }
  })
  return [
    formatMetric(
      'gauge',
      'conditions',
      'How many secrets, tasks, zones and logs are stale or out of reach, by kind.',
      counts,
    ),
    formatMetric('gauge', 'condition_start_timestamp_seconds', 'When each of these conditions began.', each),
  ].join('')
}

/** Adds counts to the zeros of all kinds. So a series exists before its first count, as `increase()` requires. */
function countByKind(
  label: string,
  zeros: Readonly<Record<string, number>>,
  counts: readonly (readonly [kind: string, count: number])[],
): readonly MetricSample[] {
  const sums = new Map(Object.entries(zeros))
  for (const [kind, count] of counts) sums.set(kind, (sums.get(kind) ?? 0) + count)
  return [...sums].map(([kind, value]) => ({ value, labels: { [label]: kind } }))
}

function formatWarningMetrics(warnings: readonly Warning[]): string {
  const counts = countByKind(
    'kind',
    NO_WARNINGS,
    warnings.map(({ kind, count }) => [kind, count]),
  )
  const ends = warnings.flatMap(({ kind, at }) => (at === undefined ? [] : { value: at / 1000, labels: { kind } }))
  return [
    formatMetric('gauge', 'warnings', 'How many items each warning of status is about.', counts),
    formatMetric('gauge', 'warning_expiry_timestamp_seconds', 'When the first item of a warning expires.', ends),
  ].join('')
}

/** Returns the metrics of this manager, and the cluster's metrics according to this manager's state. */
export function formatMetrics(context: OperationContext): string {
  const { store, keys, engine, events, isReadOnly } = context
  const [state, now] = [store.state(), context.now()]
  const nodes = { manager: zeroCountsByNodeState(), worker: zeroCountsByNodeState() }
  const [members, conditions] = [listNodes(state.membership), context.conditions.list()]
  const ends: number[] = []
  for (const { nodeId, role, notAfter } of members) {
    nodes[role][nodeStateOf(context, nodeId)] += 1
    if (notAfter !== null) ends.push(notAfter)
  }
  const tasks = new Map(TASK_STATES.map((name) => [name, 0]))
  for (const task of valuesOfMap(state.tasks.byId)) tasks.set(task.state, (tasks.get(task.state) ?? 0) + 1)
  const valid = ends.filter((end) => end > now)
  const { phase, remaining } = buildRootRotationStatus(context)
  return [
    formatConditionMetrics(conditions),
    formatWarningMetrics([...listLiveWarnings(context, conditions), ...listStateWarnings(context, members, now)]),
    formatMetric(
      'gauge',
      'secret_expiry_timestamp_seconds',
      'When the current value of a secret expires.',
      listSecretExpiries(state).map(({ name, until }) => ({ value: until / 1000, labels: { secret: name } })),
    ),
    formatMetric(
      'gauge',
      'nodes',
      'Members of the cluster by role and state.',
      Object.entries(nodes).flatMap(([role, states]) =>
        Object.entries(states).map(([name, value]) => ({ value, labels: { role, state: name } })),
      ),
    ),
    formatMetric(
      'gauge',
      'tasks',
      'Tasks that the cluster remembers, by state.',
      [...tasks].map(([name, value]) => ({ value, labels: { state: name } })),
    ),
    formatMetric(
      'gauge',
      'certificate_expiry_timestamp_seconds',
      'When a certificate ends: of the root, of this manager, and of the node whose valid certificate ends first.',
      [
        { value: currentRootCertificate(state).notAfter / 1000, labels: { of: 'root' } },
        { value: certificateValidityOf(keys.identity()).notAfter / 1000, labels: { of: 'manager' } },
        ...(valid.length === 0
          ? []
          : [{ value: valid.reduce((first, end) => Math.min(first, end)) / 1000, labels: { of: 'node' } }]),
      ],
    ),
    formatMetric('gauge', 'nodes_expired', 'Members whose certificate has ended.', ends.length - valid.length),
    formatMetric('gauge', 'root_rotation_active', '1 while the root changes.', phase === 'idle' ? 0 : 1),
    formatMetric(
      'gauge',
      'root_rotation_remaining_nodes',
      'Nodes that have yet to come over to the next root.',
      phase === 'idle' ? 0 : remaining,
    ),
    formatMetric(
      'gauge',
      'records_first',
      'The number of the oldest audit record or receipt that is kept.',
      HISTORIES.map((of) => ({
        value: of === 'audit' ? oldestAuditNumberOf(state.audit) : state[of].first,
        labels: { of },
      })),
    ),
    formatMetric(
      'gauge',
      'records_last',
      'The number of the newest audit record or receipt.',
      HISTORIES.map((of) => ({
        value: of === 'audit' ? newestAuditNumberOf(state.audit) : state[of].next - 1,
        labels: { of },
      })),
    ),
    formatMetric('gauge', 'stored_bytes', 'What secrets and tasks take in the log.', state.storedBytes),
    formatMetric('gauge', 'stored_limit_bytes', 'What they may take.', MAX_STORED_BYTES),
    formatMetric(
      'counter',
      'log_entries_total',
      'Entries that were ever written to the log.',
      Number(engine.source.lastIndex),
    ),
    formatMetric(
      'gauge',
      'manager_read_only',
      '1 after a write has failed, until the manager is started again.',
      isReadOnly() ? 1 : 0,
    ),
    formatMetric(
      'counter',
      'events_by_kind_total',
      'Events of this manager by kind. Each series starts at 0.',
      countByKind(
        'event',
        NO_EVENTS,
        events.counts().map(({ event, count }) => [event, count]),
      ),
    ),
    formatMetric(
      'counter',
      'events_total',
      'Events of this manager by kind and code; refused connections are connection-refused, peer-refused and operator-refused.',
      events.counts().map(({ event, code, count }) => ({
        value: count,
        labels: { event, ...(code === null ? {} : { code }) },
      })),
    ),
  ].join('')
}
