type Fields = Readonly<Record<string, unknown>>

const lent = /* @__PURE__ */ new WeakMap<object, unknown>()

/**
 * Returns the application's copy of a flat record. It is the same object each time, because programs compare it, use it
 * as a key, and add fields of their own. Once the application has changed one of our fields, there is a new copy.
 *
 * @param last - A copy that the application already has.
 */
export function lendFields<Value extends object | null>(
  own: Value,
  copy: (value: Value) => Value = (value) => ({ ...value }),
  last?: Value,
): Value {
  if (!own) return own
  last ??= lent.get(own) as Value | undefined
  const isSame = (name: string): boolean => (last as Fields)[name] === (own as Fields)[name]
  // A peer may lack these two fields, and must not gain them.
  if (last === undefined || !(Object.keys(own).every(isSame) && isSame('zone') && isSame('spiffeId'))) last = copy(own)
  lent.set(own, last)
  return last
}
