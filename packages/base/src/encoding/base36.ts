// Big-endian unsigned integers in base 36, lower case, padded with zeros to a fixed number of digits: the number format
// of Docker Swarm's tokens and ids. Fixed width makes it canonical, so two texts never mean the same bytes.

const ALPHABET = '0123456789abcdefghijklmnopqrstuvwxyz'

// Each operation on a `bigint` allocates. So the decoder uses none, and the encoder uses one for several bytes. Neither
// builds a string of hex digits, which would be a further copy of a secret that no wipe can reach.

/** A `number` holds six bytes exactly. */
const BYTES_PER_STEP = 6
/** A byte times 36 ** 4, with its carry, stays below 2 ** 31. */
const DIGITS_PER_STEP = 4

/**
 * Encodes the bytes as one big-endian integer in base 36, padded with zeros to `digits` digits. The caller must choose
 * `digits` large enough.
 */
export function encodeBase36(bytes: Uint8Array, digits: number): string {
  let value = 0n
  for (let from = 0; from < bytes.length; from += BYTES_PER_STEP) {
    const end = Math.min(from + BYTES_PER_STEP, bytes.length)
    let group = 0
    for (let at = from; at < end; at += 1) group = group * 256 + (bytes[at] ?? 0)
    value = (value << BigInt(8 * (end - from))) | BigInt(group)
  }
  return value.toString(36).padStart(digits, '0')
}

/**
 * Decodes a number in base 36 into `length` big-endian bytes. Returns `null` for a character outside `0-9 a-z`, or if
 * the number does not fit.
 */
export function decodeBase36(digits: string, length: number): Uint8Array<ArrayBuffer> | null {
  const bytes = new Uint8Array(length)
  for (let from = 0; from < digits.length; from += DIGITS_PER_STEP) {
    const end = Math.min(from + DIGITS_PER_STEP, digits.length)
    let factor = 1
    let group = 0
    for (let at = from; at < end; at += 1) {
      const worth = ALPHABET.indexOf(digits.charAt(at))
      if (worth < 0) return null
      factor *= 36
      group = group * 36 + worth
    }
    if (multiplyAndAdd(bytes, factor, group) !== 0) return null
  }
  return bytes
}

/** Changes a big-endian number in place, and returns the carry that does not fit into its bytes. */
function multiplyAndAdd(bytes: Uint8Array, factor: number, addend: number): number {
  let carry = addend
  for (let at = bytes.length - 1; at >= 0; at -= 1) {
    carry += (bytes[at] ?? 0) * factor
    bytes[at] = carry & 0xff
    carry >>>= 8
  }
  return carry
}
