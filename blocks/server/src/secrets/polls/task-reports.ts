// What a worker says of its tasks. It speaks only for its own grants, and never for a later grant of the same task.
//
// A worker names each task by the random id of its grant. `exitCodes` has the same order as `ended`.

import { byText, partsOf } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { endedWith, endTasks } from '../state/end-tasks.ts'
import type { SecretsState } from '../state/secrets-state.ts'
import type { ServerParts } from '../state/server-parts.ts'

/** An honest worker names no more than this in one poll; see `MAX_IN_REQUEST` in `ended-tasks.ts`. */
const MAX_BLOCKED_IN_POLL = 200

interface ReportedTask {
  readonly taskId: string
  /** The position of its grant in the worker's report. */
  readonly position: number
}

/** Returns the tasks of the reported grants. It ignores each grant that is released, or belongs to another node. */
function findOwnTasks(state: SecretsState, nodeId: string, grantIds: readonly unknown[]): readonly ReportedTask[] {
  const tasksOfNode = partsOf(state.catalogue).tasksByNode.get(nodeId)
  // A grant that is listed twice counts once.
  const positions = new Map(grantIds.map((grantId, position) => [grantId, position]))
  const ownTasks: ReportedTask[] = []
  for (const [grantId, position] of positions) {
    const taskId = typeof grantId === 'string' ? state.taskIds.get(grantId) : undefined
    const isOwnTask = taskId !== undefined && tasksOfNode?.has(taskId) === true
    if (isOwnTask) ownTasks.push({ taskId, position })
  }
  return ownTasks.sort((a, b) => byText(a.taskId, b.taskId))
}

/** Releases the tasks that a worker reports as ended, and emits `task-ended` for each. */
export async function takeEnded(
  { stored, emit }: ServerParts,
  nodeId: string,
  ended: readonly unknown[],
  exitCodes: unknown,
): Promise<void> {
  const codes: readonly unknown[] = Array.isArray(exitCodes) ? exitCodes : []
  await endTasks(stored, emit, (state) =>
    findOwnTasks(state, nodeId, ended).map(({ taskId, position }) => endedWith({ taskId, nodeId }, codes[position])),
  )
}

/** Emits `task-blocked` for each task that a worker could not start. Those tasks keep their grants. */
export async function takeBlocked(
  { stored, emit }: ServerParts,
  nodeId: string,
  blocked: readonly unknown[],
): Promise<void> {
  if (emit === undefined || blocked.length === 0) return
  const state = await stored.sync()
  for (const { taskId } of findOwnTasks(state, nodeId, blocked.slice(0, MAX_BLOCKED_IN_POLL)))
    emit({ event: 'task-blocked', taskId, nodeId })
}
