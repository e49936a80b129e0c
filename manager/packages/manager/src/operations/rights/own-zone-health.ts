import { valuesOfMap } from '@leastwise/base'
import type { AuditRecord, Condition, ManagerEvent, ManagerStatus, OverviewAnswer, Warning } from '@leastwise/contract'
import { TASK_STATES } from '../../state/parts/tasks/task-list.ts'
import { ownsTask, type ZoneView } from '../../state/rights/zone-contents.ts'
import { each, fields, ofZone, only, type Shape } from './shapes.ts'
import { sees } from './zone-sight.ts'

type Item = Readonly<Record<string, unknown>>

/** The fields with which a condition or an event names its items. */
const ITEM_FIELDS = {
  nodeId: 'node',
  rule: 'join-rule',
  secretId: 'secret',
  service: 'service',
  taskId: 'task',
  tokenId: 'token',
}

/** Whether a condition or an event names an item of the zone, and no other. Problems of the log concern all zones. */
function isAboutZone(about: object, view: ZoneView): boolean {
  const item = about as Item
  if (item['kind'] === 'log-unreachable' || item['kind'] === 'log-unwritable') return true
  const answers = Object.entries(ITEM_FIELDS).flatMap(([name, kind]) => {
    const id = item[name]
    // The service of a task may be only a name.
    return typeof id !== 'string' || (name === 'service' && 'taskId' in item) ? [] : sees(view, kind, id)
  })
  if (item['zone'] !== undefined) answers.push(item['zone'] === view.zone)
  return answers.length > 0 && answers.every(Boolean)
}

/** The kinds of conditions whose reason is only about the items in the fields of the condition. */
const KINDS_WITH_OWN_REASON: ReadonlySet<unknown> = new Set<Condition['kind']>([
  'log-unreachable',
  'log-unwritable',
  'secret-stale',
  'service-failing',
  'task-held-back',
])

/** Adds the reason to a condition, or to its event. Any other kind gets its code as the reason. */
const withReason =
  <Value extends object>(shape: Shape<Value>): Shape<Value> =>
  (value, view) => {
    const [shown, { kind, code, reason }] = [shape(value, view) as Item | undefined, value as Item]
    if (shown === undefined || reason === undefined) return shown
    return { ...shown, reason: KINDS_WITH_OWN_REASON.has(kind) ? reason : (code ?? kind) }
  }

export const CONDITIONS: Shape<readonly Condition[]> = each(
  withReason(
    only<Condition>(
      isAboutZone,
      fields([
        'kind',
        'since',
        'secretId',
        'secret',
        'sealed',
        'from',
        'version',
        'rule',
        'expiresAt',
        'service',
        'taskId',
        'nodeId',
        'zone',
        'code',
      ]),
    ),
  ),
)

/** The warnings that `listStateWarnings` counts for the caller's zone, and the kind of their items. */
const ITEMS_OF_WARNINGS: Readonly<Partial<Record<Warning['kind'], string>>> = {
  'certificates-ending': 'node',
  'join-rules-open': 'join-rule',
  'nodes-duplicated': 'node',
  'nodes-lost': 'node',
  'nodes-waiting': 'node',
  'secrets-ending': 'secret',
  'secrets-rotating': 'secret',
  'secrets-unused': 'secret',
  'tokens-ending': 'token',
}

function countOwnTasks(_all: unknown, view: ZoneView): OverviewAnswer['tasks'] {
  const own = [...valuesOfMap(view.state.tasks.byId)].filter((task) => ownsTask(view, task))
  return TASK_STATES.map((state) => ({ state, count: own.filter((task) => task.state === state).length })).filter(
    ({ count }) => count > 0,
  )
}

export const OVERVIEW: Shape<OverviewAnswer> = fields<OverviewAnswer>(['at'], {
  warnings: each(
    only<Warning>(
      ({ kind, some }, view) => some.length > 0 && some.every((id) => sees(view, ITEMS_OF_WARNINGS[kind] ?? '', id)),
      fields(['kind', 'count', 'some', 'at']),
    ),
  ),
  rotation: () => null,
  managers: each(
    fields([
      'id',
      'role',
      'state',
      'certificate',
      'serial',
      'notAfter',
      'admittedAt',
      'thisManager',
      'host',
      'heardAt',
      'address',
      'version',
    ]),
  ),
  tasks: countOwnTasks,
  workers: each(ofZone(fields(['zone', 'state', 'count']))),
})

const STATUS_FIELDS = fields<ManagerStatus>(['state', 'clusterId', 'nodeId', 'address', 'pid', 'version'], {
  cluster: OVERVIEW,
})

export const STATUS: Shape<ManagerStatus> = (status, view) => {
  const conditions = CONDITIONS(status.conditions ?? [], view) as readonly Condition[]
  const degraded = conditions.length > 0
  return {
    ...(STATUS_FIELDS(status, view) as object),
    ...(degraded || 'version' in status ? { degraded, conditions } : {}),
  }
}

/** A record has a zone if all its targets belonged to that zone when the record was written. */
export const RECORD: Shape<AuditRecord> = ofZone<AuditRecord>(
  fields(['number', 'at', 'by', 'operation', 'targets', 'omitted', 'zone']),
)

const aboutZone = (names: string): Shape<Item> => only<Item>(isAboutZone, fields(['at', 'event', ...names.split(' ')]))
const CONDITION_EVENT = withReason(aboutZone('kind secretId secret version rule service taskId nodeId zone code'))

/** All other events are hidden. */
const EVENTS: Readonly<Partial<Record<ManagerEvent['event'], Shape<Item>>>> = {
  'assignments-failed': aboutZone('nodeId code'),
  changed: ofZone<Item>(fields(['at', 'event', 'number', 'by', 'operation', 'targets', 'omitted', 'zone'])),
  'condition-began': CONDITION_EVENT,
  'condition-ended': CONDITION_EVENT,
  'identity-duplicated': aboutZone('nodeId'),
  'identity-issued': aboutZone('nodeId spiffeId taskId serial jti audience notAfter'),
  'join-refused': aboutZone('rule reason nodeId tokenId'),
  missed: fields(['at', 'event', 'count']),
  'node-connected': aboutZone('nodeId'),
  'node-disconnected': aboutZone('nodeId'),
  'secret-refused': aboutZone('nodeId code'),
  'source-failed': aboutZone('secretId code'),
  'task-ended': aboutZone('taskId nodeId service state exitCode'),
}

export const EVENT: Shape<ManagerEvent> = (event, view) => EVENTS[event.event]?.(event, view)
