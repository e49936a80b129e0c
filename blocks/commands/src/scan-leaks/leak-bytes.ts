// Finds join tokens and unlock keys in a stream of bytes, whatever its text encoding is. A leak may span two chunks.
//
// A stride is the number of bytes for each character. A mark is the start of a leak: `SWM` for a token or a key, and
// `LWS` for a share of a key. The carry is the end of the last chunk, which is searched again with the next one.

import { createHash } from 'node:crypto'
import type { Leak } from '@leastwise/tokens/leaks/leak-scanner.ts'
import { MAX_LEAK_CHARS, type SecretPart, secretParts } from '@leastwise/tokens/leaks/leak-shape.ts'
import { createLineCounter } from './leak-lines.ts'

/** UTF-32 stores an ASCII character in four bytes, three of which are zero. */
const MAX_STRIDE = 4
/** The bytes that are kept between chunks: enough for the longest leak. */
const CARRY_BYTES = MAX_LEAK_CHARS * MAX_STRIDE
// Matches runs of token or key characters in UTF-16 or UTF-32. The minimum length is that of the shortest leak, an
// unlock key.
const STRETCHES: readonly (readonly [number, RegExp])[] = [
  [2, /[+\-/0-9A-Za-z](?:\0[+\-/0-9A-Za-z]){51,}/g],
  [4, /[+\-/0-9A-Za-z](?:\0{3}[+\-/0-9A-Za-z]){51,}/g],
]
const marksOf = (...texts: readonly string[]): readonly Buffer[] => texts.map((text) => Buffer.from(text, 'latin1'))
const MARKS = marksOf('SWM', 'LWS')
const WIDE_MARKS = marksOf('S\0W\0M', 'L\0W\0S', 'S\0\0\0W\0\0\0M', 'L\0\0\0W\0\0\0S')
/** The length of the longest prefix that {@link mayLeak} searches for, in bytes. */
export const MAX_MARK_BYTES = 9

/**
 * Checks quickly whether the bytes contain the prefix of a token or key. If the result is false, they contain no leak.
 */
export function mayLeak(bytes: Buffer): boolean {
  const has = (mark: Buffer): boolean => bytes.includes(mark)
  return MARKS.some(has) || (bytes.includes(0) && WIDE_MARKS.some(has))
}

/** Returns the first 32 hex digits of a secret's SHA-256. They identify a leak without revealing the secret. */
export const fingerprintOf = (secret: string): string =>
  createHash('sha256').update(secret, 'latin1').digest('hex').slice(0, 32)

/** A leak, with the fingerprint by which the file of `--allow` can list it. */
export interface KnownLeak {
  readonly leak: Leak
  readonly fingerprint: string
}

interface BytePart extends Pick<SecretPart, 'digestPrefix' | 'kind' | 'length'> {
  /** The offset of the leak in bytes. */
  readonly start: number
  readonly stride: number
  readonly fingerprint: string
}

/** Returns all leaks in encodings with one, two and four bytes per character, ordered by position. */
function partsIn(text: string): readonly BytePart[] {
  const parts: BytePart[] = []
  const add = (letters: string, index: number, stride: number): void => {
    for (const { start, length, kind, digestPrefix } of secretParts(letters)) {
      const fingerprint = fingerprintOf(letters.slice(start, start + length))
      parts.push({ kind, digestPrefix, length, start: index + start * stride, stride, fingerprint })
    }
  }
  add(text, 0, 1)
  for (const [stride, stretch] of STRETCHES)
    for (const { 0: found, index } of text.matchAll(stretch)) add(found.replaceAll('\0', ''), index, stride)
  return parts.sort((a, b) => a.start - b.start)
}

/** Finds leaked tokens and keys in text or binary data that arrives in chunks. */
export interface ByteScanner {
  /** Scans the next chunk, and returns the leaks that end in it. The chunk boundaries do not affect the result. */
  readonly push: (chunk: Buffer) => readonly KnownLeak[]
}

/**
 * Creates a scanner that finds leaks in UTF-8 and other supersets of ASCII, and in UTF-16 and UTF-32 of either byte
 * order. It needs no byte order mark, and also finds leaks inside binary files. Positions count the code units of the
 * encoding in which the leak was found. Outside the supersets of ASCII, they are approximate.
 */
export function createByteScanner(): ByteScanner {
  const lines = createLineCounter()
  let carry: Buffer = Buffer.alloc(0)
  // The offset in the stream at which the carry begins, and so also `bytes` below.
  let carryOffset = 0

  const push = (chunk: Buffer): readonly KnownLeak[] => {
    const bytes = carry.length === 0 ? chunk : Buffer.concat([carry, chunk])
    const leaks: KnownLeak[] = []
    for (const part of mayLeak(bytes) ? partsIn(bytes.toString('latin1')) : []) {
      const { start, stride, length, kind, digestPrefix, fingerprint } = part
      // A leak whose last character begins inside the carry was reported with an earlier chunk.
      if (start + (length - 1) * stride < carry.length) continue
      lines.advance(bytes, carryOffset, carryOffset + start)
      const inLetters = (offset: number): number => Math.floor(offset / stride)
      const column = inLetters(carryOffset + start - lines.lineOffset()) + 1
      const offset = inLetters(carryOffset + start)
      leaks.push({ leak: { kind, line: lines.line(), column, offset, length, digestPrefix }, fingerprint })
    }
    // The next carry begins at `rest`.
    const rest = Math.max(0, bytes.length - CARRY_BYTES)
    lines.advance(bytes, carryOffset, carryOffset + rest)
    carryOffset += rest
    // The bytes are copied, because the caller may reuse the chunk.
    carry = Buffer.from(bytes.subarray(rest))
    return leaks
  }
  return { push }
}
