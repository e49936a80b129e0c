import { checkString } from '@leastwise/base'
import { BUCKETS } from '../collections/buckets.ts'

/**
 * The hash of a node id or serial number: a bucket number, and 64 more bits that identify the key within the bucket.
 */
export interface Placed {
  readonly bucket: number
  readonly high: number
  readonly low: number
  /** Whether the key has only lower-case hex digits. A second pass over the key would slow each lookup by half. */
  readonly isHex: boolean
}

/** Has 1 at the character codes of 0-9 and a-f. */
const HEX_DIGITS = /* @__PURE__ */ (() => new Uint8Array(128).fill(1, 0x30, 0x3a).fill(1, 0x61, 0x67))()

/**
 * Hashes a key to 76 bits. The hash need not be cryptographic: the managers choose ids and serial numbers at random, so
 * an attacker cannot choose one that collides. With a million entries and as many peers, one in 10^11 clusters has a
 * collision by chance.
 *
 * @param kind - `n` for a node id, `s` for a serial number.
 */
export function place(kind: 'n' | 's', key: string): Placed {
  checkString(kind === 'n' ? 'nodeId' : 'serial', key)
  const first = kind.charCodeAt(0)
  let a = 0x811c9dc5 ^ first
  let b = 0x6b43a9b5 + first
  let c = 0x9e3779b9 - first
  let hex = 1
  for (let at = 0; at < key.length; at += 1) {
    const code = key.charCodeAt(at)
    hex &= HEX_DIGITS[code] ?? 0
    a = Math.imul(a ^ code, 0x01000193)
    b = Math.imul(b ^ code, 0x85ebca6b) ^ (b >>> 13)
    c = Math.imul(c ^ code, 0xc2b2ae35) ^ (c >>> 15)
  }
  return { bucket: mix(a) & (BUCKETS - 1), high: mix(b ^ (a >>> 7)), low: mix(c ^ (b >>> 11)), isHex: hex === 1 }
}

/** Mixes the bits of a hash, so that each input bit affects every output bit. The result is from 0 to 2^32 - 1. */
function mix(value: number): number {
  let hash = Math.imul(value ^ (value >>> 16), 0x2c1b3c6d)
  hash = Math.imul(hash ^ (hash >>> 12), 0x297a2d39)
  return (hash ^ (hash >>> 15)) >>> 0
}
