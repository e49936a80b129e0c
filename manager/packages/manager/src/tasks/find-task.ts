import { valuesOfMap } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'
import { MIN_NODE_ID_PREFIX_CHARS } from '../nodes/find-node.ts'
import { findTask, type TaskList, type TaskRecord } from '../state/parts/tasks/task-list.ts'

/**
 * Finds a task by its id or by a prefix of its id.
 *
 * @throws ClusterError `NOT_FOUND`
 */
export function findTaskByPrefix(tasks: TaskList, given: string): TaskRecord {
  const exact = findTask(tasks, given)
  if (exact !== null) return exact
  const found: TaskRecord[] = []
  if (given.length >= MIN_NODE_ID_PREFIX_CHARS)
    for (const task of valuesOfMap(tasks.byId)) if (task.id.startsWith(given)) found.push(task)
  const [task, ...others] = found
  if (task === undefined) throw new ClusterError('NOT_FOUND', 'there is no such task; look at the list of tasks')
  if (others.length > 0) throw new ClusterError('NOT_FOUND', 'several ids begin with this; give more of the id')
  return task
}
