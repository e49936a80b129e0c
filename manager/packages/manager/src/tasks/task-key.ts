import { createHash } from 'node:crypto'
import { ClusterError, parseNodeLabels, type TaskRequest } from '@leastwise/contract'
import { taskKeyInUseError } from '../state/parts/tasks/decide-tasks.ts'
import {
  findTaskByKey,
  type TaskIdempotencyKey,
  type TaskList,
  type TaskRecord,
} from '../state/parts/tasks/task-list.ts'
import type { ParsedTask } from './parse-task.ts'

// Limit: `key` of a task. Allowed: 256 characters. Beyond it: `TASK_INVALID`.
const IDEMPOTENCY_KEY_PATTERN = /^\P{C}{1,256}$/u

/** Sorts the properties of each object, so that their order does not change the digest. */
const sortedKeysReplacer = (_name: string, value: unknown): unknown =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
    ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
    : value

/**
 * Returns the idempotency key of a task request together with a digest of the request; null if the request has no key.
 * Digests are stored, so a later release must compute the same digest for the same request.
 */
export function parseTaskIdempotencyKey(
  { key, nodeId, nodeLabels, zone }: TaskRequest,
  task: ParsedTask,
): TaskIdempotencyKey | null {
  if (key === undefined) return null
  if (!IDEMPOTENCY_KEY_PATTERN.test(key))
    throw new ClusterError('TASK_INVALID', 'the key of a task has 1 to 256 printable characters; correct it')
  const content = {
    ...task,
    nodeId,
    nodeLabels: parseNodeLabels(nodeLabels),
    zone,
    spec: task.spec === undefined ? undefined : (JSON.parse(task.spec) as unknown),
    references: Object.fromEntries(
      task.references.map(({ isModeGiven: _, ...reference }) => [reference.target, reference]),
    ),
  }
  return {
    name: key,
    digest: createHash('sha256').update(JSON.stringify(content, sortedKeysReplacer)).digest('base64url'),
  }
}

/**
 * Returns the task that an earlier request with this key has created, or null.
 *
 * @throws ClusterError `TASK_KEY_IN_USE` if that request differed.
 */
export function findTaskOfRepeatedRequest(tasks: TaskList, key: TaskIdempotencyKey | null): TaskRecord | null {
  const task = key === null ? null : findTaskByKey(tasks, key.name)
  if (task !== null && task.key?.digest !== key?.digest) throw taskKeyInUseError(task)
  return task
}
