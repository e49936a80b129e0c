// Encodes plain data as the bytes of a log's entries and snapshots, in the form of `tagged-json.ts`. Every shape is
// validated when it is decoded, even though the bytes of a sealed log are authenticated.

import type { ErrorClass } from '@leastwise/base'
import { asBuffer, decodeUtf8, TextWriter } from './large-text.ts'
import { mayHaveTag, parseTagged, stringifyTagged } from './tagged-json.ts'
import { putTagged } from './tagged-pieces.ts'

/** A longer text is checked in pieces. That is slower, but takes almost no heap. */
const MAX_WHOLE_TEXT_LENGTH = 8 * 1024 * 1024

/** The error class of a package that stores plain data. */
export type RecordErrorClass = ErrorClass<'JOURNAL_UNREADABLE'>

const unreadableRecordError = (Refusal: RecordErrorClass): Error =>
  new Refusal(
    'JOURNAL_UNREADABLE',
    'a journal record has a shape that this version does not know; use the version that wrote it',
  )

export function encodePlainData(value: unknown): Uint8Array {
  return new TextEncoder().encode(stringifyTagged(value))
}

/** Like {@link encodePlainData}, for a value that may be as large as a state. */
export function encodeLargePlainData(value: unknown, expectedBytes?: number): Uint8Array {
  const writer = new TextWriter(expectedBytes)
  putTagged(value, writer.put)
  return writer.end()
}

function isEncodingOf(value: unknown, text: string): boolean {
  if (text.length <= MAX_WHOLE_TEXT_LENGTH)
    return (mayHaveTag(text) ? stringifyTagged(value) : JSON.stringify(value)) === text
  let offset = 0
  let differences = 0
  putTagged(value, (piece) => {
    if (text.slice(offset, offset + piece.length) !== piece) differences += 1
    offset += piece.length
  })
  return differences === 0 && offset === text.length
}

/**
 * Decodes the output of {@link encodePlainData}.
 *
 * @throws `JOURNAL_UNREADABLE` for any other bytes.
 */
export function decodePlainData(bytes: Uint8Array, Refusal: RecordErrorClass): unknown {
  try {
    const text = decodeUtf8(bytes)
    const value = parseTagged(text)
    // Only the canonical encoding of a value is accepted. Padding or repeated keys would otherwise be accepted here,
    // and be lost in the next snapshot.
    if (isEncodingOf(value, text)) return value
  } catch {
    // The error does not repeat the content, which may hold secrets.
  }
  throw unreadableRecordError(Refusal)
}

const QUOTE = 0x22
const BACKSLASH = 0x5c
const COMMA = 0x2c
const OPEN_LIST = 0x5b
const CLOSE_LIST = 0x5d
const OPEN_OBJECT = 0x7b
const CLOSE_OBJECT = 0x7d

/**
 * Encodes an array item by item, with the same result as {@link encodePlainData}. Encoding the whole array at once
 * would need one string, and a string is limited to 512 MB.
 */
export interface ListWriter {
  /** Adds an item, and returns its size in bytes. */
  readonly add: (item: unknown) => number
  readonly end: () => Uint8Array<ArrayBuffer>
}

/**
 * Creates a {@link ListWriter}.
 *
 * @param expectedBytes - The expected size of the result.
 * @param prefix - A text that precedes the list.
 */
export function createListWriter(expectedBytes = 0, prefix = ''): ListWriter {
  const writer = new TextWriter(expectedBytes)
  writer.put(`${prefix}[`)
  const emptySize = writer.size
  return {
    add: (item) => {
      const sizeBefore = writer.size
      if (sizeBefore > emptySize) writer.put(',')
      putTagged(item, writer.put)
      return writer.size - sizeBefore
    },
    end: () => {
      writer.put(']')
      return writer.end()
    },
  }
}

/** Returns the position after the end of a JSON string whose opening quote is before `from`. */
function findEndOfJsonString(bytes: Buffer, from: number, Refusal: RecordErrorClass): number {
  for (let end = bytes.indexOf('"', from); end >= 0; end = bytes.indexOf('"', end + 1)) {
    let slashes = 0
    while (bytes[end - 1 - slashes] === BACKSLASH) slashes += 1
    // After an odd number of backslashes, the quote is escaped, and the string goes on.
    if (slashes % 2 === 0) return end + 1
  }
  throw unreadableRecordError(Refusal)
}

/** Yields the bytes of each item of an encoded array. */
export function* splitPlainDataList(list: Uint8Array, Refusal: RecordErrorClass): Generator<Uint8Array, void, void> {
  const bytes = asBuffer(list)
  const end = bytes.length - 1
  if (end < 1 || bytes[0] !== OPEN_LIST || bytes[end] !== CLOSE_LIST) throw unreadableRecordError(Refusal)
  if (end === 1) return
  // The list is split at each comma that is outside all strings, inner lists and objects. `from` is the item's start.
  let depth = 0
  let from = 1
  for (let at = 1; at < end;) {
    const byte = bytes[at]
    if (byte === QUOTE) {
      at = findEndOfJsonString(bytes, at + 1, Refusal)
      continue
    }
    if (byte === OPEN_LIST || byte === OPEN_OBJECT) depth += 1
    else if (byte === CLOSE_LIST || byte === CLOSE_OBJECT) depth -= 1
    else if (byte === COMMA && depth === 0) {
      yield bytes.subarray(from, at)
      from = at + 1
    }
    at += 1
  }
  yield bytes.subarray(from, end)
}

/**
 * Yields the items of an array that {@link encodePlainData} or {@link createListWriter} wrote.
 *
 * @throws `JOURNAL_UNREADABLE` at the first invalid item.
 */
export function* decodePlainDataListItems(list: Uint8Array, Refusal: RecordErrorClass): Generator<unknown, void, void> {
  for (const item of splitPlainDataList(list, Refusal)) yield decodePlainData(item, Refusal)
}
