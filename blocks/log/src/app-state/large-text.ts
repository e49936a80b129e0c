// Handles a text that may be as large as a state. A process that runs out of heap aborts, so such a text is written in
// pieces, and kept outside the heap.

import { isAscii } from 'node:buffer'

/** Takes the next piece of a text. */
export type PutText = (piece: string) => void

/** The usual length of a piece. */
export const PIECE_LENGTH: number = 64 * 1024

/** From about this size, Node keeps a string outside the heap if it comes from Latin-1, UTF-16 or base64. */
const MIN_EXTERNAL_BYTES = 1024 * 1024

export const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

const UTF8_OPTIONS = { fatal: true, ignoreBOM: true }
const UTF8 = /* @__PURE__ */ new TextDecoder('utf-8', UTF8_OPTIONS)

/** @throws TypeError for bytes that are not UTF-8. */
export function decodeUtf8(bytes: Uint8Array): string {
  if (bytes.length < MIN_EXTERNAL_BYTES) return UTF8.decode(bytes)
  if (isAscii(bytes)) return asBuffer(bytes).toString('latin1')
  const decoder = new TextDecoder('utf-8', UTF8_OPTIONS)
  const utf16 = Buffer.alloc(2 * bytes.length)
  let size = 0
  for (let start = 0; start < bytes.length; start += PIECE_LENGTH) {
    const end = start + PIECE_LENGTH
    const piece = decoder.decode(bytes.subarray(start, end), { stream: end < bytes.length })
    size += utf16.write(piece, size, 'utf16le')
  }
  return utf16.toString('utf16le', 0, size)
}

/** Collects the pieces of a text as UTF-8. */
export class TextWriter {
  #bytes: Buffer
  #size = 0

  /** @param expectedBytes - So that a long text is not copied while it grows. Memory that is never written is free. */
  constructor(expectedBytes = 0) {
    this.#bytes = Buffer.from(new ArrayBuffer(Math.max(Math.ceil(expectedBytes), 4096)))
  }

  get size(): number {
    return this.#size
  }

  readonly put: PutText = (piece) => {
    const end = this.#size + Buffer.byteLength(piece)
    if (end > this.#bytes.length) {
      const larger = Buffer.from(new ArrayBuffer(2 * end))
      this.#bytes.copy(larger, 0, 0, this.#size)
      this.#bytes = larger
    }
    this.#size += this.#bytes.write(piece, this.#size)
  }

  end(): Uint8Array<ArrayBuffer> {
    return new Uint8Array(this.#bytes.buffer as ArrayBuffer, 0, this.#size)
  }
}

const isHighSurrogate = (code: number): boolean => code >= 0xd800 && code <= 0xdbff

/** Writes the result of `JSON.stringify` for a string. */
export function putJsonString(string: string, put: PutText): void {
  put('"')
  let start = 0
  while (start < string.length) {
    let end = start + PIECE_LENGTH
    // JSON would escape each half of a divided surrogate pair.
    if (isHighSurrogate(string.charCodeAt(end - 1))) end -= 1
    put(JSON.stringify(string.slice(start, end)).slice(1, -1))
    start = end
  }
  put('"')
}

/** Writes bytes as a JSON string in base64. */
export function putBase64String(bytes: Uint8Array, put: PutText): void {
  // A multiple of three bytes needs no padding.
  const pieceBytes = 3 * (PIECE_LENGTH / 4)
  const buffer = asBuffer(bytes)
  put('"')
  for (let start = 0; start < buffer.length; start += pieceBytes)
    put(buffer.toString('base64', start, start + pieceBytes))
  put('"')
}
