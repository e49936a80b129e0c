import { encodeBase36 } from '../encoding/base36.ts'

/** An id is made of this many random bytes. */
export const ID_RANDOM_BYTES = 17

// Docker Swarm's ids: a 136-bit number whose top bit is set always has 27 digits in base 36. Without the first and the
// last digit, 25 digits remain. That is about 129 bits.
const NUMBER_DIGITS = 27

/** Returns the id of 25 characters for {@link ID_RANDOM_BYTES} random bytes. It changes the first byte. */
export function encodeRandomId(bytes: Uint8Array): string {
  bytes[0] = (bytes[0] ?? 0) | 0x80
  return encodeBase36(bytes, NUMBER_DIGITS).slice(1, -1)
}
