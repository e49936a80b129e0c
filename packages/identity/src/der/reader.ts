import { IdentityError, type IdentityErrorCode } from '../errors.ts'

/** The error code to throw for a malformed document, and the name of the document in error messages. */
export interface Refusal {
  readonly code: IdentityErrorCode
  readonly document: string
}

/**
 * A cursor over the DER elements in `bytes`, from the offset `at` to `end`.
 *
 * The reader accepts only strict DER (X.690 section 10): definite lengths in their shortest form, and tags of one byte.
 * {@link finish} refuses trailing bytes. So each value has exactly one accepted encoding.
 */
export interface DerReader {
  readonly bytes: Uint8Array<ArrayBuffer>
  at: number
  end: number
  readonly refusal: Refusal
}

/** The maximum nesting of elements. Real certificates need eight levels. */
const MAX_DEPTH = 16

/** Creates the error for a malformed document. `problem` describes the fault, and becomes part of the message. */
export function fault(reader: DerReader, problem: string, remedy = 'send strict DER of that structure'): IdentityError {
  return new IdentityError(reader.refusal.code, `${reader.refusal.document} ${problem}; ${remedy}`)
}

/** Creates a DER reader for all of `bytes`. */
export function openDer(bytes: Uint8Array<ArrayBuffer>, refusal: Refusal): DerReader {
  return { bytes, at: 0, end: bytes.length, refusal }
}

/** Returns the tag of the next element without moving the reader, or -1 if no element is left. */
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

/**
 * Returns a new reader for the content of the next element, which must have `tag`. The given reader moves past the
 * element.
 */
export function enter(reader: DerReader, tag: number): DerReader {
  const end = readHeader(reader, tag)
  const inner: DerReader = { bytes: reader.bytes, at: reader.at, end, refusal: reader.refusal }
  reader.at = end
  return inner
}

/** Reads the next element, which must have `tag`, and returns its content without copying it. */
export function readContent(reader: DerReader, tag: number): Uint8Array<ArrayBuffer> {
  const end = readHeader(reader, tag)
  const content = reader.bytes.subarray(reader.at, end)
  reader.at = end
  return content
}

/**
 * Restricts the reader to the content of the next element, which must have `tag`. Pass the result to {@link ascend} to
 * leave the element. This does the same as {@link enter} and {@link finish}, without allocating a reader.
 */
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

/**
 * Skips the next element, which must have `tag`, and returns the offset of its content. The content ends at the
 * reader's new position.
 */
export function skipContent(reader: DerReader, tag: number): number {
  const end = readHeader(reader, tag)
  const start = reader.at
  reader.at = end
  return start
}

/** Throws if the reader has unread bytes. */
export function finish(reader: DerReader): void {
  if (reader.at !== reader.end) throw fault(reader, 'has more elements than its structure allows')
}

/**
 * Skips one element of any type. For a constructed element, it validates the tags and lengths of all nested elements.
 */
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
