import type { RandomSource } from '@leastwise/base'

/**
 * Returns `length` random bytes. Throws a `RangeError` if the source returns another number of bytes, because too few
 * bytes would make weak secrets.
 */
export function draw(random: RandomSource, length: number): Uint8Array<ArrayBuffer> {
  const bytes = random.bytes(length)
  if (bytes.length !== length) {
    throw new RangeError(`the random source gave ${bytes.length} bytes where ${length} were asked for`)
  }
  return bytes
}
