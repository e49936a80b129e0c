import type { BlockState, Emit, EventFacts } from '@leastwise/base/node'
import { decideSecrets, type SecretsState, type StoredEvent } from './secrets-state.ts'

export type TaskEnd = Extract<EventFacts, { event: 'task-ended' }>
type Task = Pick<TaskEnd, 'nodeId' | 'taskId'>

export const orphaned = (task: Task): TaskEnd => ({ event: 'task-ended', ...task, state: 'orphaned', exitCode: null })

/** Reads one of a worker's `exitCodes`. A worker of release 0.8 sends none, and that is no success. */
export function endedWith(task: Task, code: unknown): TaskEnd {
  const exitCode = typeof code === 'number' && Number.isSafeInteger(code) ? code : null
  const known = exitCode === 0 ? 'complete' : 'failed'
  return { event: 'task-ended', ...task, state: code === exitCode ? known : 'unknown', exitCode }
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
