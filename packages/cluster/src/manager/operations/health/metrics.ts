import { listNodes } from '@leastwise/identity'
import type { TaskState } from '@leastwise/swarm'
import type { NodeAnswer } from '../../../contract/answers.ts'
import { CONDITION_KINDS, type Condition } from '../../../contract/condition.ts'
import { valuesOf } from '../../../storage/shared-map.ts'
import { validityOf } from '../../keys/identity-views.ts'
import { rootOf } from '../../state/founded-cluster.ts'
import { MAX_STORED_BYTES } from '../../state/stored-size.ts'
import { nodeStateOf } from '../node-answer.ts'
import type { OperationContext } from '../operation-context.ts'
import { rootStatus } from '../root-operations.ts'

interface Sample {
  readonly value: number
  readonly labels?: Readonly<Record<string, string>>
}

const escaped = (word: string): string => word.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')

const sampleText = (name: string, { value, labels = {} }: Sample): string => {
  const pairs = Object.entries(labels).map(([label, word]) => `${label}="${escaped(word)}"`)
  return `${name}${pairs.length === 0 ? '' : `{${pairs.join(',')}}`} ${value}\n`
}

function metric(type: 'counter' | 'gauge', name: string, help: string, samples: readonly Sample[] | number): string {
  const all = typeof samples === 'number' ? [{ value: samples }] : samples
  if (all.length === 0) return ''
  const full = `leastwise_${name}`
  return `# HELP ${full} ${help}\n# TYPE ${full} ${type}\n${all.map((sample) => sampleText(full, sample)).join('')}`
}

/** Lists all states, so that a state without nodes is reported as 0 and is not missing. */
const nodesByState = (): Record<NodeAnswer['state'], number> => ({
  ready: 0,
  disconnected: 0,
  down: 0,
  duplicated: 0,
  unknown: 0,
})

function conditionMetrics(conditions: readonly Condition[]): string {
  const counts = CONDITION_KINDS.map((kind) => ({
    value: conditions.filter((one) => one.kind === kind).length,
    labels: { kind },
  }))
  const each = conditions.map(({ kind, secret, taskId, zone, since }) => ({
    value: since / 1000,
    labels: {
      kind,
      ...(secret === undefined ? {} : { secret }),
      ...(taskId === undefined ? {} : { task: taskId }),
      ...(zone === undefined ? {} : { zone }),
    },
  }))
  return [
    metric(
      'gauge',
      'conditions',
      'How many secrets, tasks, zones and logs are stale or out of reach, by kind.',
      counts,
    ),
    metric('gauge', 'condition_start_timestamp_seconds', 'When each of these conditions began.', each),
  ].join('')
}

/** Returns the metrics of the cluster, as this manager knows it, and of the manager itself. */
export function metricsOf(context: OperationContext): string {
  const { store, keys, engine, events, isReadOnly } = context
  const [state, now] = [store.state(), context.now()]
  const nodes = { manager: nodesByState(), worker: nodesByState() }
  const ends: number[] = []
  for (const { nodeId, role, notAfter } of listNodes(state.membership)) {
    nodes[role][nodeStateOf(context, nodeId)] += 1
    if (notAfter !== null) ends.push(notAfter)
  }
  const tasks = new Map<TaskState, number>()
  for (const task of valuesOf(state.tasks.byId)) tasks.set(task.state, (tasks.get(task.state) ?? 0) + 1)
  const valid = ends.filter((end) => end > now)
  const { phase, remaining } = rootStatus(context)
  return [
    conditionMetrics(context.conditions.list()),
    metric(
      'gauge',
      'nodes',
      'Members of the cluster by role and state.',
      Object.entries(nodes).flatMap(([role, states]) =>
        Object.entries(states).map(([name, value]) => ({ value, labels: { role, state: name } })),
      ),
    ),
    metric(
      'gauge',
      'tasks',
      'Tasks that the cluster remembers, by state.',
      [...tasks].map(([name, value]) => ({ value, labels: { state: name } })),
    ),
    metric(
      'gauge',
      'certificate_expiry_timestamp_seconds',
      'When a certificate ends: of the root, of this manager, and of the node whose valid certificate ends first.',
      [
        { value: rootOf(state).notAfter / 1000, labels: { of: 'root' } },
        { value: validityOf(keys.identity()).notAfter / 1000, labels: { of: 'manager' } },
        ...(valid.length === 0
          ? []
          : [{ value: valid.reduce((first, end) => Math.min(first, end)) / 1000, labels: { of: 'node' } }]),
      ],
    ),
    metric('gauge', 'nodes_expired', 'Members whose certificate has ended.', ends.length - valid.length),
    metric('gauge', 'root_rotation_active', '1 while the root changes.', phase === 'idle' ? 0 : 1),
    metric(
      'gauge',
      'root_rotation_remaining_nodes',
      'Nodes that have yet to come over to the next root.',
      phase === 'idle' ? 0 : remaining,
    ),
    metric('gauge', 'stored_bytes', 'What secrets and tasks take in the log.', state.storedBytes),
    metric('gauge', 'stored_limit_bytes', 'What they may take.', MAX_STORED_BYTES),
    metric(
      'counter',
      'log_entries_total',
      'Entries that were ever written to the log.',
      Number(engine.source.lastIndex),
    ),
    metric(
      'gauge',
      'manager_read_only',
      '1 after a write has failed, until the manager is started again.',
      isReadOnly() ? 1 : 0,
    ),
    metric(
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
