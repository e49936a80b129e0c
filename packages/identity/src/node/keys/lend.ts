import { isDeepStrictEqual } from 'node:util'
import { copyData } from '@leastwise/base'

const lent = new WeakMap<object, object>()

/**
 * Returns the host's copy of a private value. It is the same object each time, because programs compare it by its
 * identity. Once the host has changed it, there is a new one.
 *
 * @param last - An object that the host already has.
 */
export function lend<Value extends object>(own: Value, last: object | undefined = lent.get(own)): Value {
  const copy = isDeepStrictEqual(own, last) ? (last as Value) : copyData(own)
  lent.set(own, copy)
  return copy
}
