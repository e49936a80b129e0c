// Gives the host a copy of a value that we keep, so that a change by the host cannot reach our own value.

import { isDeepStrictEqual } from 'node:util'
import { copyData } from '@leastwise/base'

const hostCopies = new WeakMap<object, object>()

/**
 * Returns the host's copy of a private value. It is the same object each time, because programs compare it by its
 * identity. Once the host has changed it, there is a new one.
 *
 * @param lastCopy - An object that the host already has.
 */
export function lend<Value extends object>(
  privateValue: Value,
  lastCopy: object | undefined = hostCopies.get(privateValue),
): Value {
  const copy = isDeepStrictEqual(privateValue, lastCopy) ? (lastCopy as Value) : copyData(privateValue)
  hostCopies.set(privateValue, copy)
  return copy
}
