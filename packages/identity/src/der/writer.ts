// Writes DER. A function `encode…` returns new bytes. A function `write…` fills `out` from the offset `at`, and returns
// the offset after its bytes.

import { checkBytes } from '@leastwise/base'
import {
  BIT_STRING,
  BOOLEAN,
  GENERALIZED_TIME,
  INTEGER,
  OBJECT_IDENTIFIER,
  OCTET_STRING,
  SEQUENCE,
  UTC_TIME,
} from './tags.ts'

// Several documents share one buffer. A separate buffer for each document would add about 10% to the time of parsing
// it, and as much again for garbage collection. Sharing is safe because all these documents are public. A retained
// document keeps at most one page in memory.
const PAGE_BYTES = 8 * 1024
let page = new Uint8Array(PAGE_BYTES)
let used = 0

/**
 * Returns `length` zero bytes that no other caller gets. The underlying buffer may be shared with other documents, so
 * use it only for data that is not secret.
 */
export function allocate(length: number): Uint8Array<ArrayBuffer> {
  if (length > PAGE_BYTES / 4) return new Uint8Array(length)
  // The page has length 0 if its buffer was transferred.
  if (used + length > page.length) {
    page = new Uint8Array(PAGE_BYTES)
    used = 0
  }
  const place = page.subarray(used, used + length)
  used += length
  return place
}

const lengthBytesOf = (length: number): number => (length < 0x80 ? 1 : length < 0x100 ? 2 : length < 0x10000 ? 3 : 4)

/** Returns the total size of a DER element whose content has `length` bytes. */
export const elementLength = (length: number): number => 1 + lengthBytesOf(length) + length

export function writeHeader(out: Uint8Array, at: number, tag: number, length: number): number {
  const count = lengthBytesOf(length) - 1
  out[at] = tag
  out[at + 1] = count === 0 ? length : 0x80 | count
  for (let index = 0; index < count; index += 1) out[at + 2 + index] = length >>> (8 * (count - 1 - index))
  return at + 2 + count
}

/** Up to this size, a loop is faster than a native copy. */
const SMALL = 48

export function writeBytes(out: Uint8Array, at: number, bytes: Uint8Array): number {
  if (bytes.length > SMALL) out.set(bytes, at)
  else for (let index = 0; index < bytes.length; index += 1) out[at + index] = bytes[index] ?? 0
  return at + bytes.length
}

/** The text must be ASCII. */
export function writeText(out: Uint8Array, at: number, text: string): number {
  for (let index = 0; index < text.length; index += 1) out[at + index] = text.charCodeAt(index)
  return at + text.length
}

export function encodeElement(tag: number, ...parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  let length = 0
  for (const part of parts) length += part.length
  const out = new Uint8Array(elementLength(length))
  let at = writeHeader(out, 0, tag, length)
  for (const part of parts) at = writeBytes(out, at, part)
  return out
}

/** Encodes a certificate, a request or a CRL from its signed part. */
export function encodeSigned(tbs: Uint8Array, algorithm: Uint8Array, signature: Uint8Array): Uint8Array<ArrayBuffer> {
  checkBytes('the result of signer.sign', signature)
  const bits = 1 + signature.length
  const length = tbs.length + algorithm.length + elementLength(bits)
  const out = allocate(elementLength(length))
  let at = writeHeader(out, 0, SEQUENCE, length)
  at = writeBytes(out, at, tbs)
  at = writeBytes(out, at, algorithm)
  at = writeHeader(out, at, BIT_STRING, bits)
  // The first content byte counts the unused bits, and is already zero.
  writeBytes(out, at + 1, signature)
  return out
}

export const encodeSequence = (...parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> =>
  encodeElement(SEQUENCE, ...parts)

/** False is never needed, because it is a default value, which DER omits. */
export const TRUE: Uint8Array<ArrayBuffer> = /* @__PURE__ */ encodeElement(BOOLEAN, /* @__PURE__ */ Uint8Array.of(0xff))

/** Encodes a non-negative DER INTEGER. `bytes` is the number in big-endian order, without leading zero bytes. */
export function encodeUnsigned(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  return (bytes[0] ?? 0) < 0x80 ? encodeElement(INTEGER, bytes) : encodeElement(INTEGER, Uint8Array.of(0), bytes)
}

export const encodeBitString = (bytes: Uint8Array): Uint8Array<ArrayBuffer> =>
  encodeElement(BIT_STRING, Uint8Array.of(0), bytes)

export const encodeOctets = (...parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> =>
  encodeElement(OCTET_STRING, ...parts)

/** The text must be ASCII. */
export function encodeText(tag: number, text: string): Uint8Array<ArrayBuffer> {
  if (text.length >= 0x80) throw new RangeError('a string in a certificate must be shorter than 128 characters')
  const out = new Uint8Array(2 + text.length)
  writeText(out, writeHeader(out, 0, tag, text.length), text)
  return out
}

export function encodeOid(dotted: string): Uint8Array<ArrayBuffer> {
  const [root = 0, branch = 0, ...arcs] = dotted.split('.').map(Number)
  const content = [root * 40 + branch, ...arcs].flatMap((arc) => {
    const digits = [arc % 128]
    for (let rest = Math.trunc(arc / 128); rest > 0; rest = Math.trunc(rest / 128)) digits.unshift((rest % 128) | 0x80)
    return digits
  })
  return encodeElement(OBJECT_IDENTIFIER, Uint8Array.from(content))
}

function writePair(out: Uint8Array, at: number, value: number): number {
  out[at] = 0x30 + Math.trunc(value / 10)
  out[at + 1] = 0x30 + (value % 10)
  return at + 2
}

/** Encodes epoch milliseconds in whole seconds. The year has two digits before 2050 (RFC 5280 section 4.1.2.5). */
export function encodeTime(instant: number): Uint8Array<ArrayBuffer> {
  const time = new Date(instant)
  const year = time.getUTCFullYear()
  if (!(year >= 1950 && year <= 9999))
    throw new RangeError('a time in a certificate or a CRL must be in the years 1950 to 9999')
  const long = year >= 2050
  const out = new Uint8Array(long ? 17 : 15)
  let at = writeHeader(out, 0, long ? GENERALIZED_TIME : UTC_TIME, out.length - 2)
  if (long) at = writePair(out, at, Math.trunc(year / 100))
  at = writePair(out, at, year % 100)
  at = writePair(out, at, time.getUTCMonth() + 1)
  at = writePair(out, at, time.getUTCDate())
  at = writePair(out, at, time.getUTCHours())
  at = writePair(out, at, time.getUTCMinutes())
  at = writePair(out, at, time.getUTCSeconds())
  out[at] = 0x5a
  return out
}
