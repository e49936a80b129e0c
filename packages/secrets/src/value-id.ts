/**
 * Returns the secret to which a value belongs. The id `db.next` may name a secret of its own, or a value of `db`. The
 * longest id that is granted on the node wins. The server and the worker must agree on this.
 */
export function secretIdOf(valueId: string, isGranted: (secretId: string) => boolean): string | undefined {
  for (let end = valueId.length; end > 0; end = valueId.lastIndexOf('.', end - 1))
    if (isGranted(valueId.slice(0, end))) return valueId.slice(0, end)
  return undefined
}
