import type { Task, TaskState } from '@leastwise/swarm'

/** The states of a task that no worker has started. */
export const NOT_STARTED_STATES: ReadonlySet<TaskState> = new Set([
  'new',
  'pending',
  'assigned',
  'accepted',
  'preparing',
  'ready',
])

/** Returns what the manager wants the task to do: wait, run or end. */
export const desiredActionOf = ({ desiredState }: Task): 'end' | 'run' | 'wait' => {
  if (desiredState === 'starting' || desiredState === 'running') return 'run'
  return NOT_STARTED_STATES.has(desiredState) ? 'wait' : 'end'
}
