/**
 * Returns the secret to which a value belongs. The id `db.next` may name a secret of its own, or a value of `db`. The
 * longest id that is granted on the node wins, if it can have such a value. The server and the worker must agree.
 */
export function secretIdOf(
  valueId: string,
  isGranted: (secretId: string) => boolean,
  secretsOf: (taskId: string) => readonly string[] | undefined,
): string | undefined {
  // An id from plain JavaScript may be a number.
  const namesTask = (text: string, secretId: string): boolean =>
    ([text, Number(text)] as string[]).some((id) => secretsOf(id)?.includes(secretId) === true)
  for (let end = valueId.length; end > 0; end = valueId.lastIndexOf('.', end - 1)) {
    const secretId = valueId.slice(0, end)
    const rest = valueId.slice(end + 1)
    if (isGranted(secretId) && (end === valueId.length || /^(next|previous)$/.test(rest) || namesTask(rest, secretId)))
      return secretId
  }
  return undefined
}
