import { nodeOf } from '@leastwise/identity'
import { DEFAULT_STOP_GRACE_MS } from '../../contract/stop-grace.ts'
import { WORKER_STOPPED_ERROR_TEXT } from '../../contract/task-message.ts'
import { planService } from '../../services/plan-service.ts'
import type { ServiceCopy, ServiceNode, ServicePlan } from '../../services/plan-types.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { listCopies, type ServiceCopyRecord, type ServiceRecord } from '../state/parts/service-list.ts'
import { findTask, hasTaskEnded, isBeingStopped, type TaskRecord } from '../state/parts/task-list.ts'
import type { PresenceTracker } from '../state/presence-board.ts'
import type { NodePresenceLookup } from '../tasks/node-fit.ts'
import type { ConnectionTimes } from './connection-times.ts'
import { describeNodes, isNodeDrained, isNodeReady, listMemberIds, type NodeSources } from './service-nodes.ts'

/** Nodes try to connect every 8 seconds at the latest, and need 15 seconds to notice that a connection is dead. */
const RECONNECT_GRACE_MS = 30_000
/** A node that has just joined or connected gets this long to connect and to register its functions. */
const NODE_ARRIVAL_GRACE_MS = 1000
/** The other managers learn within this time that a worker stops. */
const MAX_STOP_NOTICE_DELAY_MS = 1000
/** No event names the services that a changed limit of a source concerns. */
const SOURCE_LIMIT_POLL_MS = 5000

/** What a manager knows beside the log. */
export interface ServiceViewInputs extends NodeSources {
  readonly presence: NodePresenceLookup & Pick<PresenceTracker, 'isCurrent'>
  readonly times: ConnectionTimes
  readonly now: () => number
}

/** A copy with its present task, or else its last one. */
export interface ServiceCopyView {
  readonly copy: ServiceCopy
  readonly task: TaskRecord | null
  readonly isReachable: boolean
}

/** The actual state of a service, and its next steps. */
export interface ServiceView {
  readonly copies: readonly ServiceCopyView[]
  readonly plan: ServicePlan
  /** After this time the plan may differ, although nothing has changed. */
  readonly validForMs: number
  /** Whether the plan depends on nodes that have no copy. */
  readonly wantsNode: boolean
}

const wasStoppedWithWorker = (task: TaskRecord | null): boolean =>
  task?.message.includes(WORKER_STOPPED_ERROR_TEXT) === true

function copyStateOf(task: TaskRecord | null, isReachable: boolean): ServiceCopy['state'] {
  if (task === null) return 'stopped'
  if (!hasTaskEnded(task))
    return task.isUnwanted === true ? 'stopping' : task.state === 'running' ? 'running' : 'starting'
  return task.isUnwanted === true || !isReachable || wasStoppedWithWorker(task) ? 'stopped' : 'failed'
}

function buildServiceCopyView(
  state: ClusterState,
  presence: NodePresenceLookup,
  { taskId, endedTaskIds, ...copy }: ServiceCopyRecord,
): ServiceCopyView {
  const task = findTask(state.tasks, taskId ?? endedTaskIds.at(-1) ?? '')
  const isReachable = nodeOf(state.membership, copy.nodeId) !== null && isNodeReady(state, presence, copy.nodeId)
  if (taskId === null) return { copy: { ...copy, state: 'waiting', startedAt: null }, task, isReachable }
  const { startedAt = null, endedAt = null } = task ?? {}
  return { copy: { ...copy, state: copyStateOf(task, isReachable), startedAt, endedAt }, task, isReachable }
}

const isActive = ({ copy: { state } }: ServiceCopyView): boolean =>
  state === 'running' || state === 'starting' || state === 'stopping'

/** Returns, for each absent node with a copy, the time until it has been away for the service's `lostAfterMs`. */
function msUntilLostByNode(
  { lostAfterMs }: ServiceRecord,
  copies: readonly ServiceCopyView[],
  { times, presence }: ServiceViewInputs,
) {
  const left = new Map<string, number>()
  for (const { copy, task } of copies.filter((one) => isActive(one) && !one.isReachable)) {
    const awayMs = times.msInState(copy.nodeId)
    // A worker that stops looks absent while its tasks use their grace period.
    const graceMs = task !== null && isBeingStopped(task) ? (task.stopGraceMs ?? DEFAULT_STOP_GRACE_MS) : 0
    const leftMs =
      awayMs === null ? Math.max(lostAfterMs, RECONNECT_GRACE_MS) - times.msSinceReset() : lostAfterMs - awayMs
    const knownInMs = presence.isCurrent() ? -Infinity : RECONNECT_GRACE_MS
    left.set(copy.nodeId, Math.max(left.get(copy.nodeId) ?? knownInMs, leftMs + graceMs))
  }
  return left
}

/**
 * Returns the time until a ready node proves that the absence of another node is not a general outage. After an outage,
 * the first node that is back must not get the copies of all others.
 */
function msUntilOutageRuledOut(
  state: ClusterState,
  absentId: string,
  targets: readonly ServiceNode[],
  { times, now }: ServiceViewInputs,
): number {
  const awayMs = times.msInState(absentId) ?? times.msSinceReset()
  let leftMs = targets.length === 0 ? 0 : Infinity
  for (const { id } of targets) {
    const readyMs = times.msInState(id) ?? times.msSinceReset()
    const isNew = now() - (nodeOf(state.membership, id)?.admittedAt ?? 0) < awayMs
    if (readyMs > awayMs || isNew) return 0
    leftMs = Math.min(leftMs, RECONNECT_GRACE_MS - readyMs)
  }
  return leftMs
}

/** Returns for how much longer a node that cannot take a copy yet is expected to become able to. */
function remainingArrivalGraceMs(
  state: ClusterState,
  nodeId: string,
  { presence, times, now }: ServiceViewInputs,
): number {
  const seen = presence.get(nodeId)
  if (seen === 'ready') return NODE_ARRIVAL_GRACE_MS - (times.msInState(nodeId) ?? times.msSinceReset())
  if (seen !== undefined) return 0
  const memberMs = now() - (nodeOf(state.membership, nodeId)?.admittedAt ?? 0)
  return NODE_ARRIVAL_GRACE_MS - Math.min(Math.abs(memberMs), times.msSinceReset())
}

/** Plans a service. The cost depends on the number of nodes only while a copy has to be placed. */
export function buildServiceView(state: ClusterState, service: ServiceRecord, sources: ServiceViewInputs): ServiceView {
  const { presence, times } = sources
  const { replicas, monitorMs, current, update } = service
  const now = sources.now()
  const copies = listCopies(service).map((record) => buildServiceCopyView(state, presence, record))
  let validForMs = Infinity
  /** Whether a wait goes on. The view is then valid until its end. */
  const lasts = (ms: number): boolean => {
    if (ms > 0) validForMs = Math.min(validForMs, ms)
    return ms > 0
  }
  const overdue = new Set([...msUntilLostByNode(service, copies, sources)].flatMap(([id, ms]) => (lasts(ms) ? [] : id)))
  const isDraining = copies.some((one) => isActive(one) && isNodeDrained(state, one.copy.nodeId))
  const needsNode =
    update.state === 'running' || isDraining || overdue.size > 0 || copies.filter(isActive).length < replicas
  const ids = needsNode ? listMemberIds(state) : new Set(copies.map(({ copy }) => copy.nodeId))
  const described = describeNodes(state, sources, service, ids).map((node) => ({
    ...node,
    readySince: now - Math.floor(times.msInState(node.id) ?? times.msSinceReset()),
  }))
  const targets = described.filter(({ revisions }) => revisions.length > 0)
  const departing = new Set(
    copies.flatMap(({ task }) =>
      task?.endedAt !== undefined &&
      wasStoppedWithWorker(task) &&
      lasts(MAX_STOP_NOTICE_DELAY_MS - Math.abs(now - task.endedAt))
        ? task.nodeId
        : [],
    ),
  )
  const nodes = described.map((node): ServiceNode => {
    const { id, obstacle } = node
    if (overdue.has(id))
      return lasts(msUntilOutageRuledOut(state, id, targets, sources)) ? node : { ...node, state: 'lost' }
    if (departing.has(id)) return { ...node, revisions: [] }
    const mayArrive = needsNode && (obstacle === 'away' || obstacle === 'unable')
    return mayArrive && lasts(remainingArrivalGraceMs(state, id, sources)) ? { ...node, isExpected: true } : node
  })
  const plan = planService(
    { replicas, monitorMs, revision: current.number },
    { now, update: update.state, copies: copies.map(({ copy }) => copy), nodes },
  )
  if (plan.wakeAt !== null) lasts(plan.wakeAt - now)
  if (plan.lacksNode && described.some(({ obstacle }) => obstacle === 'secrets')) lasts(SOURCE_LIMIT_POLL_MS)
  return { copies, plan, validForMs, wantsNode: needsNode }
}
