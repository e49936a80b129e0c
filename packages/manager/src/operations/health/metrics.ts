import { valuesOfMap } from '@leastwise/base'
import { CONDITION_KINDS, type Condition, type NodeAnswer } from '@leastwise/contract'
import { listNodes } from '@leastwise/identity'
import type { TaskState } from '@leastwise/swarm'
import { certificateValidityOf } from '../../keys/identity-views.ts'
import { currentRootCertificate } from '../../state/founded-cluster.ts'
import { MAX_STORED_BYTES } from '../../state/stored-size.ts'
import { nodeStateOf } from '../node-answer.ts'
import type { OperationContext } from '../operation-context.ts'
import { buildRootRotationStatus } from '../root-operations.ts'

interface MetricSample {
  readonly value: number
  readonly labels?: Readonly<Record<string, string>>
}

const escapeLabelValue = (word: string): string => word.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')

const formatSample = (name: string, { value, labels = {} }: MetricSample): string => {
  const pairs = Object.entries(labels).map(([label, word]) => `${label}="${escapeLabelValue(word)}"`)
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
  unknown: 0,
})

function formatConditionMetrics(conditions: readonly Condition[]): string {
  const counts = CONDITION_KINDS.map((kind) => ({
    value: conditions.filter((one) => one.kind === kind).length,
    labels: { kind },
  }))
  const each = conditions.map(({ kind, nodeId, rule, secret, service, taskId, zone, since }) => ({
    value: since / 1000,
    labels: {
      kind,
      ...((kind === 'trust-stale' || kind === 'sealed-value-refused') && nodeId !== undefined ? { node: nodeId } : {}),
      ...(rule === undefined ? {} : { rule }),
      ...(secret === undefined ? {} : { secret }),
      ...(service === undefined ? {} : { service }),
      ...(taskId === undefined ? {} : { task: taskId }),
      ...(zone === undefined ? {} : { zone }),
    },
  }))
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

/** Returns the metrics of this manager, and the cluster's metrics according to this manager's state. */
export function formatMetrics(context: OperationContext): string {
  const { store, keys, engine, events, isReadOnly } = context
  const [state, now] = [store.state(), context.now()]
  const nodes = { manager: zeroCountsByNodeState(), worker: zeroCountsByNodeState() }
  const ends: number[] = []
  for (const { nodeId, role, notAfter } of listNodes(state.membership)) {
    nodes[role][nodeStateOf(context, nodeId)] += 1
    if (notAfter !== null) ends.push(notAfter)
  }
  const tasks = new Map<TaskState, number>()
  for (const task of valuesOfMap(state.tasks.byId)) tasks.set(task.state, (tasks.get(task.state) ?? 0) + 1)
  const valid = ends.filter((end) => end > now)
  const { phase, remaining } = buildRootRotationStatus(context)
  return [
    formatConditionMetrics(context.conditions.list()),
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
      'events_total',
      'Events of this manager by kind and code; refused connections are connection-refused, peer-refused and operator-refused.',
      events.counts().map(({ event, code, count }) => ({
        value: count,
        labels: { event, ...(code === null ? {} : { code }) },
      })),
    ),
  ].join('')
}
