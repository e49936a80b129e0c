import { DEFAULT_STOP_GRACE_MS, WORKER_STOPPED_ERROR_TEXT } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { planService } from '../planner/plan-service.ts'
import type { ServiceCopy, ServiceNode, ServicePlan } from '../planner/plan-types.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import type { PresenceTracker } from '../state/nodes/presence-tracker.ts'
import { listServiceCopies, type ServiceCopyRecord, type ServiceRecord } from '../state/parts/tasks/service-list.ts'
import { findTask, hasTaskEnded, isStoppingForWorkerShutdown, type TaskRecord } from '../state/parts/tasks/task-list.ts'
import type { NodePresenceLookup } from '../tasks/node-fit.ts'
import type { NodeConnectionTimes } from './connection-times.ts'
import { withoutStepsToOlderVersions } from './newer-copies.ts'
import {
  findReplacement,
  listPreparations,
  msUntilPreparationRetry,
  type Preparation,
  type Replacement,
} from './preparations.ts'
import {
  findNodesThatLostLabels,
  isNodeDrained,
  isNodeReady,
  listMemberIds,
  listNodesForServicePlan,
  type PlacementInputs,
} from './service-nodes.ts'
import { findActiveFallback, targetRevisionOf } from './service-versions.ts'
import { listDataNodeIds } from './service-volumes.ts'
import { listReturningCopies } from './volume-details.ts'

/**
 * The time that nodes get to reconnect. Nodes retry at least every 8 seconds, and need 15 seconds to detect a broken
 * connection.
 */
const RECONNECT_GRACE_MS = 30_000
/** A node that has just joined or connected gets this long to connect and to register its functions. */
const NEW_NODE_STARTUP_GRACE_MS = 1000
/** The time that a worker gets after it has connected, to report the containers that ended while it was away. */
const LATE_REPORTS_GRACE_MS = 2000
/** The longest time until the other managers know that a worker is stopping. */
const MAX_WORKER_STOP_PROPAGATION_MS = 1000
/**
 * The interval for checking a service again when restrictions on a secret source may have changed. No event identifies
 * the services that such a change affects.
 */
const SOURCE_RESTRICTIONS_POLL_MS = 5000

/** The information that a manager has in addition to the log. */
export interface ServiceViewInputs extends PlacementInputs {
  readonly presence: NodePresenceLookup & Pick<PresenceTracker, 'isCurrent' | 'lagMs'>
  readonly times: NodeConnectionTimes
  readonly now: () => number
}

/** A service copy with its current task, or with its last task if it has no current task. */
export interface ServiceCopyView {
  readonly copy: ServiceCopy
  readonly task: TaskRecord | null
  readonly isReachable: boolean
  /** Whether the health check of the copy's image fails. */
  readonly isUnhealthy: boolean
  /** Whether the copy counts as running although its health check has never passed. */
  readonly isNeverHealthy: boolean
}

/** The actual state of a service, and its next steps. */
export interface ServiceView {
  readonly copies: readonly ServiceCopyView[]
  /** The plan lacks the stop of a copy while its replacement is `waiting`. */
  readonly plan: ServicePlan
  readonly replacement: Replacement | null
  /** The nodes on which a copy has its data, or will return to it. */
  readonly dataNodeIds: readonly string[]
  /** Whether a node that is away has been so for the service's `lostAfterMs`. */
  readonly isAwayForLong: (nodeId: string) => boolean
  /** The preparations for the revision that the copies should run, while a copy is to be replaced. */
  readonly preparations: readonly Preparation[]
  /** How long the service's plan stays valid. After that time the plan may be different, even if no event occurs. */
  readonly validForMs: number
  /** Whether the plan depends on nodes that run no copy of the service. */
  readonly wantsNode: boolean
}

const wasStoppedByWorkerShutdown = (task: TaskRecord | null): boolean =>
  task?.message.includes(WORKER_STOPPED_ERROR_TEXT) === true

function copyStateOf(task: TaskRecord | null, isReachable: boolean): ServiceCopy['state'] {
  if (task === null) return 'stopped'
  if (!hasTaskEnded(task))
    return task.isUnwanted === true ? 'stopping' : task.state === 'running' ? 'running' : 'starting'
  return task.isUnwanted === true || !isReachable || wasStoppedByWorkerShutdown(task) ? 'stopped' : 'failed'
}

/** @param withData - The nodes with data of the service that no earlier copy has. The copy's own node is taken out. */
function buildServiceCopyView(
  state: ClusterState,
  presence: NodePresenceLookup,
  { taskId, endedTaskIds, preparations: _, preparedNodeId, isNewerThanBackup, ...record }: ServiceCopyRecord,
  withData: Set<string>,
): ServiceCopyView {
  const { nodeId } = record
  const task = findTask(state.tasks, taskId ?? endedTaskIds.at(-1) ?? '')
  // A task is stopped for its successor only when that is prepared, or needs no preparation.
  const isReplaced = preparedNodeId !== undefined || task?.isUnwanted === true
  const keepsRevision = !isReplaced && isNewerThanBackup !== true
  const copy = { ...record, hasData: withData.delete(nodeId), keepsRevision }
  const isReachable = nodeOf(state.membership, nodeId) !== null && isNodeReady(state, presence, nodeId)
  // The health check of a copy that stops is expected to fail.
  const engine = isReachable && task?.isUnwanted !== true ? presence.abilitiesOf(nodeId)?.engine : null
  const isUnhealthy = engine?.unhealthy.includes(taskId ?? '') === true
  const facts = { task, isReachable, isUnhealthy, isNeverHealthy: engine?.neverHealthy.includes(taskId ?? '') === true }
  // The planner prefers the node of a waiting copy. So the copy starts where it was prepared.
  const nextNodeId = copy.hasData ? nodeId : (preparedNodeId ?? nodeId)
  if (taskId === null) return { copy: { ...copy, nodeId: nextNodeId, state: 'waiting', startedAt: null }, ...facts }
  // The time that the engine needs to start a container is not part of the monitoring period.
  const startedAt = task?.runningAt ?? task?.startedAt ?? null
  const endedAt = task?.endedAt ?? null
  return { copy: { ...copy, state: copyStateOf(task, isReachable), startedAt, endedAt }, ...facts }
}

const isCopyActive = ({ copy: { state } }: ServiceCopyView): boolean =>
  state === 'running' || state === 'starting' || state === 'stopping'

/**
 * For each disconnected node with a service copy, returns the time until the node's absence reaches the service's
 * `lostAfterMs`.
 */
function computeMsUntilEachNodeIsLost(
  { lostAfterMs }: ServiceRecord,
  copies: readonly ServiceCopyView[],
  { times, presence }: ServiceViewInputs,
) {
  const left = new Map<string, number>()
  for (const { copy, task } of copies.filter((one) => isCopyActive(one) && !one.isReachable)) {
    const awayMs = times.msInState(copy.nodeId)
    // A stopping worker appears as disconnected during the grace period of its tasks.
    const graceMs = task !== null && isStoppingForWorkerShutdown(task) ? (task.stopGraceMs ?? DEFAULT_STOP_GRACE_MS) : 0
    const leftMs =
      awayMs === null ? Math.max(lostAfterMs, RECONNECT_GRACE_MS) - times.msSinceReset() : lostAfterMs - awayMs
    const knownInMs = presence.isCurrent() ? -Infinity : RECONNECT_GRACE_MS
    left.set(copy.nodeId, Math.max(left.get(copy.nodeId) ?? knownInMs, leftMs + graceMs + (presence.lagMs ?? 0)))
  }
  return left
}

/**
 * Returns how long to wait before the copies of a disconnected node may move. The cause of the disconnection may be an
 * outage that affects all nodes. Such an outage is ruled out when another node stays ready. Without this wait, the
 * first node that reconnects after an outage would get the service copies of all other nodes.
 */
function computeMsUntilOutageRuledOut(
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

/** Returns the remaining time to wait for a newly joined or connected node that cannot run a service copy yet. */
function computeRemainingStartupGraceMs(
  state: ClusterState,
  nodeId: string,
  { presence, times, now }: ServiceViewInputs,
): number {
  const seen = presence.get(nodeId)
  if (seen === 'ready') return NEW_NODE_STARTUP_GRACE_MS - (times.msInState(nodeId) ?? times.msSinceReset())
  if (seen !== undefined) return 0
  const memberMs = now() - (nodeOf(state.membership, nodeId)?.admittedAt ?? 0)
  return NEW_NODE_STARTUP_GRACE_MS - Math.min(Math.abs(memberMs), times.msSinceReset())
}

/** Plans the next steps of a service. The cost depends on the number of nodes only while a copy needs a node. */
export function buildServiceView(state: ClusterState, service: ServiceRecord, sources: ServiceViewInputs): ServiceView {
  const { presence, times } = sources
  const { replicas, monitorMs, current, update } = service
  const now = sources.now()
  const withData = new Set(listDataNodeIds(state, service))
  const copies = listServiceCopies(service).map((record) => buildServiceCopyView(state, presence, record, withData))
  const fallback = findActiveFallback(service)?.revision.number
  let validForMs = Infinity
  /**
   * Returns whether the remaining waiting time `ms` is above 0. If so, the function also lowers `validForMs` to at most
   * `ms`.
   */
  const lasts = (ms: number): boolean => {
    if (ms > 0) validForMs = Math.min(validForMs, ms)
    return ms > 0
  }
  const overdue = new Set(
    [...computeMsUntilEachNodeIsLost(service, copies, sources)].flatMap(([id, ms]) => (lasts(ms) ? [] : id)),
  )
  const isDraining =
    findNodesThatLostLabels(state, service).size > 0 ||
    copies.some((one) => isCopyActive(one) && isNodeDrained(state, one.copy.nodeId))
  const isUpdating =
    update.state === 'running' || copies.some(({ copy }) => copy.revision !== (fallback ?? copy.revision))
  const needsNode = isUpdating || isDraining || overdue.size > 0 || copies.filter(isCopyActive).length < replicas
  const preparations = listPreparations(state, service).filter(
    ({ copy, revision }) =>
      (isUpdating || isDraining) &&
      revision === (fallback ?? (update.state === 'stopped' ? copy.revision : current.number)),
  )
  const failedOn = preparations.flatMap((one) => (lasts(msUntilPreparationRetry(one, now)) ? one.task.nodeId : []))
  const ids = needsNode ? listMemberIds(state) : new Set(copies.map(({ copy }) => copy.nodeId))
  const described = listNodesForServicePlan(state, sources, service, ids).map((node) => {
    // A preparation is removed before its successor starts, so it takes no room.
    const preparing = preparations.filter(({ task }) => task.nodeId === node.id && !hasTaskEnded(task)).length
    return {
      ...node,
      room: (node.room ?? Infinity) + preparing,
      isAvoided: node.isAvoided === true || failedOn.includes(node.id),
      readySince: now - Math.floor(times.msInState(node.id) ?? times.msSinceReset()),
    }
  })
  const targets = described.filter(({ revisions }) => revisions.length > 0)
  const departing = new Set(
    copies.flatMap(({ task }) =>
      task?.endedAt !== undefined &&
      wasStoppedByWorkerShutdown(task) &&
      lasts(MAX_WORKER_STOP_PROPAGATION_MS - Math.abs(now - task.endedAt))
        ? task.nodeId
        : [],
    ),
  )
  const nodes = described.map((node): ServiceNode => {
    const { id, obstacle } = node
    if (overdue.has(id))
      return lasts(computeMsUntilOutageRuledOut(state, id, targets, sources)) ? node : { ...node, state: 'lost' }
    if (departing.has(id)) return { ...node, revisions: [] }
    const mayArrive = needsNode && (obstacle === 'away' || obstacle === 'unable')
    return mayArrive && lasts(computeRemainingStartupGraceMs(state, id, sources)) ? { ...node, isExpected: true } : node
  })
  // After a stopped update without a fallback, an added copy gets the revision of the copies that were not updated.
  // With `pauseOnFailure` it does not, because the new version may have converted the data to which the copy returns.
  const isLeftAsItIs = update.state === 'stopped' && fallback === undefined && service.pauseOnFailure !== true
  const outdated = isLeftAsItIs ? service.former[0] : undefined
  const returning = listReturningCopies(state, service, outdated ?? targetRevisionOf(service))
  const wholePlan = planService(
    {
      replicas,
      monitorMs,
      revision: current.number,
      ...(fallback === undefined ? {} : { fallbackRevision: fallback }),
    },
    { now, update: update.state, copies: [...copies.map(({ copy }) => copy), ...returning], nodes },
  )
  const plan = withoutStepsToOlderVersions(service, wholePlan)
  if (plan.wakeAt !== null) lasts(plan.wakeAt - now)
  if (plan.lacksNode && described.some(({ obstacle }) => obstacle === 'secrets')) lasts(SOURCE_RESTRICTIONS_POLL_MS)
  const replacement = findReplacement(state, service, plan, { nodes, now })
  const steps = plan.steps.filter(({ type }) => type !== 'stop' || replacement?.state !== 'waiting')
  const graceMs = Math.min(monitorMs, LATE_REPORTS_GRACE_MS)
  const mayHaveEnded = ({ copy, task }: ServiceCopyView): boolean =>
    task?.image !== undefined && lasts(graceMs - (times.msInState(copy.nodeId) ?? Infinity))
  const isSettled = plan.isSettled && !copies.some(mayHaveEnded)
  const dataNodeIds = [...copies.map(({ copy }) => copy), ...returning].flatMap((one) =>
    one.hasData === true ? one.nodeId : [],
  )
  return {
    copies,
    plan: { ...plan, steps, isSettled },
    replacement,
    dataNodeIds,
    isAwayForLong: (id) => (times.msInState(id) ?? times.msSinceReset()) >= service.lostAfterMs,
    preparations,
    validForMs,
    wantsNode: needsNode,
  }
}
