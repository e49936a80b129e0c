// One secret can have several values at a time, and each value has an id:
//
//   SECRET                         the current value, which tasks share
//   SECRET.next, SECRET.previous   the second valid value during a rotation, before and after the switch
//   SECRET.TASK                    a version to which one task is pinned. Docker's manager uses this id too.
//
// A secret's own id may have dots, so `db.next` has two readings. The server and the worker both choose with
// `secretIdOf`. Otherwise a task with `db` could read another task's secret `db.next`.

import type { AssignedTask } from './assignment-set.ts'

export const pinnedValueId = (secretId: string, taskId: string): string => `${secretId}.${taskId}`

export const rotationValueIds = (secretId: string): readonly string[] => [`${secretId}.next`, `${secretId}.previous`]

/** Returns all ids under which a task's secrets can arrive. */
export const valueIdsOf = ({ id, secretIds }: AssignedTask): readonly string[] => [
  ...new Set(secretIds.flatMap((secretId) => [pinnedValueId(secretId, id), secretId, ...rotationValueIds(secretId)])),
]

/**
 * Returns the secret to which a value belongs: the longest id that is granted on the node, and can have such a value.
 */
export function secretIdOf(
  valueId: string,
  isGranted: (secretId: string) => boolean,
  secretsOfTask: (taskId: string) => readonly string[] | undefined,
): string | undefined {
  // An id from plain JavaScript may be a number.
  const isTaskWithSecret = (suffix: string, secretId: string): boolean =>
    ([suffix, Number(suffix)] as string[]).some((taskId) => secretsOfTask(taskId)?.includes(secretId) === true)
  const isValueSuffix = (suffix: string, secretId: string): boolean =>
    suffix === 'next' || suffix === 'previous' || isTaskWithSecret(suffix, secretId)

  // Tries the whole id first, and then cuts it at each dot from the right.
  for (let end = valueId.length; end > 0; end = valueId.lastIndexOf('.', end - 1)) {
    const secretId = valueId.slice(0, end)
    if (!isGranted(secretId)) continue
    const isWholeId = end === valueId.length
    if (isWholeId || isValueSuffix(valueId.slice(end + 1), secretId)) return secretId
  }
  return undefined
}
