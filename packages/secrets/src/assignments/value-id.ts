// The id of a value is the id of its secret, alone or with a suffix: `.next` or `.previous` during a rotation, and
// `.TASK` for a pinned version. A secret's own id may have dots too, so `db.next` has two readings. The server and the
// worker both choose with this function. Otherwise a task with `db` could read another task's secret `db.next`.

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
