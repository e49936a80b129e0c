// Gives the application a copy of a value that we keep, so that a change by the application cannot reach our own value.

import { isDeepStrictEqual } from 'node:util'
import { copyData } from '@leastwise/base'

const hostCopies = new WeakMap<object, object>()

/**
 * Returns the application's copy of a private value. It is the same object each time, because programs compare it by
 * its identity. Once the application has changed it, there is a new one.
 *
 * @param lastCopy - An object that the application already has.
 */
export function lend<Value extends object>(
  privateValue: Value,
  lastCopy: object | undefined = hostCopies.get(privateValue),
): Value {
  const copy = isDeepStrictEqual(privateValue, lastCopy) ? (lastCopy as Value) : copyData(privateValue)
  hostCopies.set(privateValue, copy)
  return copy
}
