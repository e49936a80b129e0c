// We wipe a decrypted key after its use. But an application's wrapper may keep its result, for example to save calls of
// a key management service. So we work on a copy, unless the wrapper is our own.

import type { KeyWrapper } from '../ports.ts'
import { copyBytes } from './copy-argument.ts'
import { handOver, isHandedOver } from './hand-over.ts'

/** Marks a wrapper of our own, which returns a new array for each key. That array is then wiped, and needs no copy. */
export function ownWrapper<Wrapper extends KeyWrapper>(wrapper: Wrapper): Wrapper {
  // The function is marked, because an application may put it into an object of its own, or put a cache around it.
  handOver(wrapper.unwrap)
  return wrapper
}

/** Calls `wrapper.unwrap`, and returns a key that the caller may wipe. */
export async function unwrapOwnKey(wrapper: KeyWrapper, wrapped: Uint8Array): Promise<Uint8Array<ArrayBuffer> | null> {
  const key = await wrapper.unwrap(wrapped)
  return isHandedOver(wrapper.unwrap) ? key : copyBytes(key)
}
