import { hash, randomFillSync } from 'node:crypto'
import type { Digest, RandomSource } from '../ports.ts'

/** The system's strong random bytes. No bytes are drawn ahead: they would repeat after a machine is restored. */
export const systemRandom: RandomSource = {
  bytes: (length) => {
    if (!Number.isSafeInteger(length) || length < 0)
      throw new RangeError('length must be a whole number of bytes, zero or more')
    return randomFillSync(new Uint8Array(length))
  },
}

/** The system's hash functions. */
export const systemDigest: Digest = {
  sha256: (data) => {
    // One call with one letter for each byte as its answer costs a third of a hash object and a buffer.
    const text = hash('sha256', data, 'binary')
    const out = new Uint8Array(text.length)
    for (let index = 0; index < out.length; index += 1) out[index] = text.charCodeAt(index)
    return out
  },
}
