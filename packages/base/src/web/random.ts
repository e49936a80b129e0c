import { checkWholeNumber } from '../arguments/argument-checks.ts'
import type { RandomSource } from '../ports.ts'

/** `getRandomValues` refuses a longer array. */
const MAX_BYTES_PER_CALL = 65_536

/** Strong random bytes from Web Crypto. */
export const webRandom: RandomSource = {
  bytes: (length) => {
    checkWholeNumber('length', length)
    const bytes = new Uint8Array(length)
    for (let at = 0; at < length; at += MAX_BYTES_PER_CALL)
      crypto.getRandomValues(bytes.subarray(at, at + MAX_BYTES_PER_CALL))
    return bytes
  },
}
