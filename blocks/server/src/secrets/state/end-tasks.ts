// Ends tasks that the application has not released itself: those that a worker reports as finished, and those of a lost
// node.

import type { Emit, EventFacts } from '@leastwise/storage/block/block-events.ts'
import type { BlockState } from '@leastwise/storage/state/commits/state-types.ts'
import { decideSecrets, type SecretsState, type StoredEvent } from './secrets-state.ts'

export type TaskEnd = Extract<EventFacts, { event: 'task-ended' }>
type Task = Pick<TaskEnd, 'nodeId' | 'taskId'>

/** The end of a task whose node is evicted or gone, and so can report no outcome. */
export const orphaned = (task: Task): TaskEnd => ({ event: 'task-ended', ...task, state: 'orphaned', exitCode: null })

/** Reads one of a worker's `exitCodes`. A missing one is no success. */
export function endedWith(task: Task, code: unknown): TaskEnd {
  const exitCode = typeof code === 'number' && Number.isSafeInteger(code) ? code : null
  // A valid code is a whole number, or null for a task that has failed without one.
  const isValidCode = code === exitCode
  if (!isValidCode) return { event: 'task-ended', ...task, state: 'unknown', exitCode }
  return { event: 'task-ended', ...task, state: exitCode === 0 ? 'complete' : 'failed', exitCode }
}

/** Releases tasks, and then reports them. So only one process reports a task, and its listener may grant it again. */
export async function endTasks(
  stored: Pick<BlockState<SecretsState, StoredEvent>, 'commit'>,
  emit: Emit | undefined,
  choose: (state: SecretsState) => readonly TaskEnd[],
): Promise<void> {
  let ends: readonly TaskEnd[] = []
  await stored.commit((state) => {
    ends = choose(state)
    return decideSecrets(
      state,
      ends.map(({ taskId }) => ({ type: 'release', taskId })),
    )
  })
  for (const end of ends) emit?.(end)
}
