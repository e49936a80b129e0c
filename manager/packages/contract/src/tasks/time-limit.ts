import type { Task } from '@leastwise/swarm'
import { ClusterError } from '../errors.ts'
import { TIMEOUT_LABEL } from '../labels.ts'

/**
 * Returns a task's time limit in milliseconds, or null if it has none.
 *
 * @throws ClusterError `TASK_INVALID`
 */
export function timeLimitOf({ container }: Task): number | null {
  const text = container.labels[TIMEOUT_LABEL]
  if (text === undefined) return null
  if (/^[1-9]\d{0,15}$/.test(text)) return Number(text)
  throw new ClusterError('TASK_INVALID', 'the manager sent the time limit in an unknown format; update this worker')
}
