import { parseImageMessage } from '@leastwise/contract'
import { canNodeRunRevision } from '../planner/placement.ts'
import type { ServiceCopy, ServiceNode, ServicePlan } from '../planner/plan-types.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import {
  findServiceCopy,
  listServiceCopies,
  revisionsOf,
  type ServiceCopyRecord,
  type ServiceRecord,
  type ServiceTaskTemplate,
} from '../state/parts/tasks/service-list.ts'
import { findTask, hasTaskEnded, type TaskRecord } from '../state/parts/tasks/task-list.ts'
import { buildTaskRemovalCommands, toSetCopyCommand } from './copy-commands.ts'
import { toSetServiceCommand } from './service-versions.ts'

// Limit: pause before a node that failed to prepare a copy of a service is asked again. Allowed: 1 minute.
// Beyond it: -.
const PREPARATION_RETRY_PAUSE_MS = 60_000
/** The most preparations that a copy remembers. So at most this many nodes are tried in one pause. */
const MAX_PREPARATIONS_PER_COPY = 3

/** A task that prepares the successor of a copy. */
export interface Preparation {
  readonly copy: ServiceCopyRecord
  readonly revision: number
  readonly task: TaskRecord
}

/** The next replacement of a running copy, in an update or a drain. */
export interface Replacement {
  /** The copy, with the node and the revision of its successor. */
  readonly successor: ServiceCopy
  /**
   * - `due`: a preparation must be created.
   * - `waiting`: the preparation has not finished, or has failed a moment ago.
   * - `ready`: the successor is prepared, so the copy can stop.
   * - `unprepared`: the successor needs no preparation.
   */
  readonly state: 'due' | 'ready' | 'unprepared' | 'waiting'
}

export const listPreparations = (state: ClusterState, service: ServiceRecord): readonly Preparation[] =>
  listServiceCopies(service).flatMap((copy) =>
    (copy.preparations ?? []).flatMap(({ taskId, revision }) => {
      const task = findTask(state.tasks, taskId)
      return task === null ? [] : { copy, revision, task }
    }),
  )

export const hasPreparationFailed = ({ task }: Preparation): boolean =>
  task.state === 'rejected' || task.state === 'failed'

/** Returns the time until the node of a failed preparation is asked again. The result is not positive for any other. */
export const msUntilPreparationRetry = (preparation: Preparation, now: number): number =>
  hasPreparationFailed(preparation) ? PREPARATION_RETRY_PAUSE_MS - Math.abs(now - (preparation.task.endedAt ?? 0)) : 0

/** Whether a copy depends on something outside the cluster: a registry, or a source of secrets. */
const needsPreparation = ({ image, references }: ServiceTaskTemplate): boolean =>
  image !== undefined || references.some(({ from }) => from !== null)

/** Returns the replacement that a plan asks for, and how far its preparation is; null if the plan replaces no copy. */
export function findReplacement(
  state: ClusterState,
  service: ServiceRecord,
  plan: ServicePlan,
  { nodes, now }: { readonly nodes: readonly ServiceNode[]; readonly now: number },
): Replacement | null {
  const [successor] = plan.steps.flatMap((step) =>
    step.type === 'stop' && step.successor !== undefined ? { ...step.copy, ...step.successor } : [],
  )
  if (successor === undefined) return null
  const { slot, revision } = successor
  const { work } = revisionsOf(service).find(({ number }) => number === revision) ?? service.current
  if (!needsPreparation(work)) return { successor, state: 'unprepared' }
  const own = listPreparations(state, service).filter((one) => one.copy.slot === slot && one.revision === revision)
  // A preparation on another suitable node is kept. Otherwise each change of the nodes' loads could begin a new pull.
  const isSuitable = ({ task }: Preparation): boolean =>
    !hasTaskEnded(task) && nodes.some((node) => node.id === task.nodeId && canNodeRunRevision(node, revision))
  const task = own.find(isSuitable)?.task
  if (task !== undefined)
    return { successor: { ...successor, nodeId: task.nodeId }, state: task.state === 'ready' ? 'ready' : 'waiting' }
  const failedOn = own.filter((one) => msUntilPreparationRetry(one, now) > 0).map((one) => one.task.nodeId)
  const mustPause = failedOn.length >= MAX_PREPARATIONS_PER_COPY || failedOn.includes(successor.nodeId)
  return { successor, state: mustPause ? 'waiting' : 'due' }
}

/** Returns the commands that store a copy with these preparations, and remove the tasks of its other preparations. */
export function buildSetPreparationsCommands(
  state: ClusterState,
  service: ServiceRecord,
  { preparations: before = [], ...copy }: ServiceCopyRecord,
  preparations: NonNullable<ServiceCopyRecord['preparations']>,
): readonly ClusterCommand[] {
  const removed = before.map(({ taskId }) => taskId).filter((id) => !preparations.some(({ taskId }) => taskId === id))
  return [
    ...buildTaskRemovalCommands(state, removed),
    toSetCopyCommand(service, preparations.length === 0 ? copy : { ...copy, preparations }),
  ]
}

/** Returns the commands that add a preparation to a copy. Of its earlier preparations, only the newest failed ones stay. */
export function buildAddPreparationCommands(
  state: ClusterState,
  service: ServiceRecord,
  { slot, revision }: ServiceCopy,
  taskId: string,
): readonly ClusterCommand[] {
  const copy = findServiceCopy(service, slot)
  const failed = listPreparations(state, service)
    .filter((one) => one.copy.slot === slot && hasPreparationFailed(one))
    .map((one) => ({ taskId: one.task.id, revision: one.revision }))
  const preparations = [...failed, { taskId, revision }].slice(-MAX_PREPARATIONS_PER_COPY)
  return copy === null ? [] : buildSetPreparationsCommands(state, service, copy, preparations)
}

/**
 * Returns the command that stores the digest of the current revision's image, when a worker has first reported it. The
 * worker has then admitted and pulled that image.
 */
export function buildResolveImageCommands(state: ClusterState, service: ServiceRecord): readonly ClusterCommand[] {
  const { current } = service
  const isTag = current.work.image?.includes('@') === false
  if (!isTag || current.resolvedImage !== undefined) return []
  const tasks = listServiceCopies(service).flatMap((copy) => [copy, ...(copy.preparations ?? [])])
  for (const { taskId, revision } of tasks) {
    const task = revision === current.number ? findTask(state.tasks, taskId ?? '') : null
    const image = task === null || hasTaskEnded(task) ? null : parseImageMessage(task.message)
    if (task === null || image === null) continue
    const resolvedImage = { ...image, nodeId: task.nodeId }
    return [toSetServiceCommand(service, { current: { ...current, resolvedImage } }, service.updatedAt)]
  }
  return []
}
