import type { Task, TaskState } from '@leastwise/swarm'

/** The states of a task that no worker has started. */
export const FRESH: ReadonlySet<TaskState> = new Set(['new', 'pending', 'assigned', 'accepted', 'preparing', 'ready'])

/** Returns what the manager wants the task to do: wait, run or end. */
export const wishOf = ({ desiredState }: Task): 'end' | 'run' | 'wait' => {
  if (desiredState === 'starting' || desiredState === 'running') return 'run'
  return FRESH.has(desiredState) ? 'wait' : 'end'
}
