import type { Task, TaskState } from '@leastwise/swarm'

/** In these states a task has not been begun by anybody. */
export const FRESH: ReadonlySet<TaskState> = new Set(['new', 'pending', 'assigned', 'accepted', 'preparing', 'ready'])

/** What a manager wants of a task: to wait until it is told, to run, or to run no more. */
export const wishOf = ({ desiredState }: Task): 'end' | 'run' | 'wait' => {
  if (desiredState === 'starting' || desiredState === 'running') return 'run'
  return FRESH.has(desiredState) ? 'wait' : 'end'
}
