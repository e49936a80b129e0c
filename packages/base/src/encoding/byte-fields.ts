import { checkStringOrNumber } from '../arguments/argument-checks.ts'
import { concatBytes } from './bytes.ts'

const encoder = /* @__PURE__ */ new TextEncoder()

// These functions encode an unsigned integer of 8, 16, 32 or 64 bits in big-endian order.
export const u8 = (value: number): Uint8Array => Uint8Array.of(value)
export const u16 = (value: number): Uint8Array => Uint8Array.of(value >>> 8, value)
export const u32 = (value: number): Uint8Array => Uint8Array.of(value >>> 24, value >>> 16, value >>> 8, value)
export const u64 = (value: bigint): Uint8Array =>
  concatBytes([u32(Number(value >> 32n)), u32(Number(value & 0xffffffffn))])

/** Encodes an ASCII string of at most 255 characters, with a length prefix of one byte. */
export function shortText(value: string): Uint8Array {
  checkStringOrNumber('an id or a name', value)
  const bytes = encoder.encode(value)
  return concatBytes([u8(bytes.length), bytes])
}
