// Reads strict DER (X.690 section 10): definite lengths in their shortest form, tags of one byte, and no trailing bytes.
// So each value has exactly one accepted encoding.
//
// In all parsers, a function `skip…` validates an element without decoding it. If it returns an offset, that part of
// the element ends at the reader's new position. A function `read…` returns a value, and bytes are never copied.

import { IdentityError, type IdentityErrorCode } from '../errors.ts'

/** The error code for a malformed document, and the document's name in messages. */
export interface Refusal {
  readonly code: IdentityErrorCode
  readonly document: string
}

/** A cursor over the DER elements in `bytes`, from the offset `at` to `end`. */
export interface DerReader {
  readonly bytes: Uint8Array<ArrayBuffer>
  at: number
  end: number
  readonly refusal: Refusal
}

export function openDer(
  bytes: Uint8Array<ArrayBuffer>,
  refusal: Refusal,
  at = 0,
  end: number = bytes.length,
): DerReader {
  return { bytes, at, end, refusal }
}

/** Creates the error for a malformed document. */
export function fault(reader: DerReader, problem: string, remedy = 'send strict DER of that structure'): IdentityError {
  return new IdentityError(reader.refusal.code, `${reader.refusal.document} ${problem}; ${remedy}`)
}

/** Returns the tag of the next element, or -1 if none is left. */
export function peekTag(reader: DerReader): number {
  return reader.at < reader.end ? (reader.bytes[reader.at] ?? -1) : -1
}

/** Reads a tag and a length, and moves the reader to the first content byte. Returns the end offset of the content. */
function readHeader(reader: DerReader, tag: number): number {
  const { bytes, at, end } = reader
  if (at >= end || bytes[at] !== tag) throw wrongTag(reader)
  const length = at + 1 < end ? (bytes[at + 1] ?? 0) : 0xff
  // Most headers have two bytes. Longer headers have a separate function, so that this one stays small.
  if (length >= 0x80) return readLongHeader(reader)
  reader.at = at + 2
  if (at + 2 + length > end) throw fault(reader, 'is cut off inside an element')
  return at + 2 + length
}

const wrongTag = (reader: DerReader): IdentityError =>
  fault(reader, reader.at < reader.end ? 'has an element with an unexpected ASN.1 tag' : 'ends too early')

function readLongHeader(reader: DerReader): number {
  const { bytes, end } = reader
  let at = reader.at + 2
  if (at > end) throw fault(reader, 'is cut off inside an element header')
  const count = (bytes[at - 1] ?? 0) & 0x7f
  // A count of 0 means an indefinite length. Three length bytes are enough for every size limit of this package.
  if (count === 0 || count > 3) throw fault(reader, 'has an indefinite or oversized length')
  if (at + count > end) throw fault(reader, 'is cut off inside an element header')
  let length = 0
  for (const stop = at + count; at < stop; at += 1) length = length * 256 + (bytes[at] ?? 0)
  if (length < 0x80 || (count > 1 && length >>> (8 * (count - 1)) === 0))
    throw fault(reader, 'has a length that is not minimal')
  if (at + length > end) throw fault(reader, 'is cut off inside an element')
  reader.at = at
  return at + length
}

/** Returns the offset of the element's content. */
export function skipContent(reader: DerReader, tag: number): number {
  const end = readHeader(reader, tag)
  const start = reader.at
  reader.at = end
  return start
}

/** Returns the offset of the element's header. */
export function skipElement(reader: DerReader, tag: number): number {
  const start = reader.at
  skipContent(reader, tag)
  return start
}

export function readContent(reader: DerReader, tag: number): Uint8Array<ArrayBuffer> {
  const start = skipContent(reader, tag)
  return reader.bytes.subarray(start, reader.at)
}

/** Moves past the next element, and returns a new reader for its content. */
export function enter(reader: DerReader, tag: number): DerReader {
  const start = skipContent(reader, tag)
  return openDer(reader.bytes, reader.refusal, start, reader.at)
}

export function finish(reader: DerReader): void {
  if (reader.at !== reader.end) throw fault(reader, 'has more elements than its structure allows')
}

/** Like {@link enter}, but restricts this reader instead of allocating one. Pass the result to {@link ascend}. */
export function descend(reader: DerReader, tag: number): number {
  const end = readHeader(reader, tag)
  const outer = reader.end
  reader.end = end
  return outer
}

/** Leaves the element that {@link descend} has entered. Throws if any of its content is unread. */
export function ascend(reader: DerReader, outer: number): void {
  finish(reader)
  reader.end = outer
}

/** Skips a list that has at least one item, and returns the offset of its content. */
export function skipList(reader: DerReader, tag: number, skipItem: (reader: DerReader) => unknown): number {
  const outer = descend(reader, tag)
  const start = reader.at
  do skipItem(reader)
  while (reader.at < reader.end)
  ascend(reader, outer)
  return start
}

/** Reads all remaining elements. */
export function readAll<Item>(reader: DerReader, readItem: (reader: DerReader) => Item): readonly Item[] {
  const items: Item[] = []
  while (reader.at < reader.end) items.push(readItem(reader))
  return items
}

/** Real certificates need eight levels. */
const MAX_DEPTH = 16

/** Skips an element of any type. It validates the tags and lengths of all nested elements. */
export function skipAny(reader: DerReader, depth: number = MAX_DEPTH): void {
  const tag = peekTag(reader)
  if (tag === -1) throw fault(reader, 'ends too early')
  if ((tag & 0x1f) === 0x1f || tag === 0) throw fault(reader, 'has a tag number that is not allowed')
  if ((tag & 0x20) === 0) {
    reader.at = readHeader(reader, tag)
    return
  }
  if (depth === 0) throw fault(reader, 'is nested too deeply')
  const inner = enter(reader, tag)
  while (inner.at < inner.end) skipAny(inner, depth - 1)
}

/** Whether the bytes from `start` to `end` equal `expected`. It allocates no view of them. */
export function isElement({ bytes }: DerReader, start: number, end: number, expected: Uint8Array): boolean {
  if (end - start !== expected.length) return false
  for (let index = 0; index < expected.length; index += 1) if (bytes[start + index] !== expected[index]) return false
  return true
}
