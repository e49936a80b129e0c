// What a worker says of its tasks. It speaks only for its own grants, and never for a later grant of the same task.

import { byText } from '../../catalogue/catalogue-history.ts'
import { partsOf } from '../../catalogue/catalogue-state.ts'
import { endedWith, endTasks } from './end-tasks.ts'
import type { SecretsState } from './secrets-state.ts'
import type { ServerParts } from './server-parts.ts'

const MAX_BLOCKED_IN_POLL = 200

/** Returns each task of the node whose grant is among `ids`, with its position there. */
function ownTasks(
  { catalogue, taskIds }: SecretsState,
  nodeId: string,
  ids: readonly unknown[],
): readonly { readonly taskId: string; readonly at: number }[] {
  const positions = new Map(ids.map((id, at) => [id, at]))
  const own = partsOf(catalogue).tasksByNode.get(nodeId)
  const found = [...positions].flatMap(([id, at]) => {
    const taskId = typeof id === 'string' ? taskIds.get(id) : undefined
    return taskId !== undefined && own?.has(taskId) === true ? [{ taskId, at }] : []
  })
  return found.sort((a, b) => byText(a.taskId, b.taskId))
}

export async function takeEnded(
  { stored, emit }: ServerParts,
  nodeId: string,
  ended: readonly unknown[],
  exitCodes: unknown,
): Promise<void> {
  const codes: readonly unknown[] = Array.isArray(exitCodes) ? exitCodes : []
  await endTasks(stored, emit, (state) =>
    ownTasks(state, nodeId, ended).map(({ taskId, at }) => endedWith({ taskId, nodeId }, codes[at])),
  )
}

export async function takeBlocked(
  { stored, emit }: ServerParts,
  nodeId: string,
  blocked: readonly unknown[],
): Promise<void> {
  if (emit === undefined || blocked.length === 0) return
  for (const { taskId } of ownTasks(await stored.sync(), nodeId, blocked.slice(0, MAX_BLOCKED_IN_POLL)))
    emit({ event: 'task-blocked', taskId, nodeId })
}
