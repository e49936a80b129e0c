// The bytes of a key that `anyOf` has wrapped: one encrypted copy for each wrapper of its list.

import { concatBytes, readFields, shortText, u8, u16, u32 } from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import { isWrapperId, MAX_WRAPPED_BYTES } from './keyring.ts'

/** It is enough for a few people, a service and a machine. For more people, split an unlock key into shares. */
export const MAX_WRAPPERS = 8

const MARK = 0x4c574b41 // "LWKA"
const VERSION = 1

/** The key as one wrapper of the list has encrypted it. */
export interface Wrapping {
  readonly id: string
  readonly wrapped: Uint8Array<ArrayBuffer>
}

// Specification: key wrappers
//   wrapper | id in the key ring | bytes
// - any of several | `any-of-` and 16 hex digits: the first 8 bytes of H(`leastwise any of keepers id v1`, their ids in
//   ascending order, with LF between them) | `LWKA` ‖ version(1) ‖ number(1), 1 to 8 ‖ for each length(1) id ‖
//   length(2) wrapped key
export function encodeWrappings(wrappings: readonly Wrapping[]): Uint8Array<ArrayBuffer> {
  const parts = wrappings.flatMap(({ id, wrapped }) => [shortText(id), u16(wrapped.length), wrapped])
  const bytes = concatBytes([u32(MARK), u8(VERSION), u8(wrappings.length), ...parts])
  if (bytes.length > MAX_WRAPPED_BYTES || wrappings.some(({ wrapped }) => wrapped.length === 0)) {
    throw new RaftLogError(
      'KEEPER_WRAPPING_TOO_LARGE',
      `the wrapped keys have ${bytes.length} bytes, but must be non-empty and at most ${MAX_WRAPPED_BYTES} bytes together; use fewer wrappers`,
    )
  }
  return bytes
}

/** Returns null for other bytes. */
export function decodeWrappings(bytes: Uint8Array): readonly Wrapping[] | null {
  if (bytes.length > MAX_WRAPPED_BYTES) return null
  return readFields(bytes, (cursor) => {
    if (cursor.u32() !== MARK || cursor.u8() !== VERSION) return null
    const count = cursor.u8()
    if (count === 0 || count > MAX_WRAPPERS) return null
    const wrappings = Array.from(
      { length: count },
      (): Wrapping => ({ id: cursor.text(), wrapped: cursor.bytes(cursor.u16()) }),
    )
    const proper = wrappings.every(({ id, wrapped }) => isWrapperId(id) && wrapped.length > 0)
    return proper && cursor.remaining() === 0 ? wrappings : null
  })
}

/**
 * Splits the bytes of a list into lists with one copy of the key each, so that each copy can be tested alone. A list
 * inside a list is split too. Other bytes give no copy.
 */
export function singleCopiesOf(bytes: Uint8Array): readonly Uint8Array<ArrayBuffer>[] {
  return (decodeWrappings(bytes) ?? []).flatMap(({ id, wrapped }) => {
    const innerCopies = singleCopiesOf(wrapped)
    const copies = innerCopies.length === 0 ? [wrapped] : innerCopies
    return copies.map((copy) => encodeWrappings([{ id, wrapped: copy }]))
  })
}
