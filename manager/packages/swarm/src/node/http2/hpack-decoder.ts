import {
  createHeaderField,
  getCachedField,
  type HeaderField,
  STATIC_FIELDS,
  type ValidatedHeaderName,
  validateHeaderName,
} from './hpack-field.ts'
import { decodeHuffmanString } from './huffman.ts'

/**
 * The error for a header block that cannot be decoded. The compression tables of the client and the server may now
 * differ, so the connection must end.
 */
export class HpackError extends Error {}

/**
 * The limit on the continuation bytes of an integer, which follow the integer's first byte. A header block never needs
 * a larger integer.
 */
const MAX_INTEGER_CONTINUATION_BYTES = 4

/** Reads the integers and strings of a header block (RFC 7541 section 5). */
class HeaderBlockReader {
  readonly #bytes: Uint8Array
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  /** The next byte of the block; 0 at the end. */
  get next(): number {
    return this.#bytes[this.#at] ?? 0
  }

  get isOver(): boolean {
    return this.#at >= this.#bytes.length
  }

  /**
   * Reads an HPACK integer.
   *
   * @param mask - Selects the bits of the first byte that belong to the integer.
   */
  number(mask: number): number {
    let number = this.next & mask
    this.#at++
    if (number < mask) return number
    for (let more = 0; more < MAX_INTEGER_CONTINUATION_BYTES; more++) {
      const byte = this.#bytes[this.#at++] ?? 0x80
      number += (byte & 0x7f) << (7 * more)
      if (byte < 0x80) return number
    }
    throw new HpackError('a number does not end')
  }

  text(): string {
    const isCoded = this.next >= 0x80
    const length = this.number(0x7f)
    if (length === 0 && this.#at <= this.#bytes.length) return ''
    const from = this.#at
    this.#at += length
    if (this.#at > this.#bytes.length) throw new HpackError('a string is longer than its block')
    const bytes = this.#bytes.subarray(from, this.#at)
    const text = isCoded
      ? decodeHuffmanString(bytes)
      : Buffer.from(bytes.buffer, bytes.byteOffset, length).toString('latin1')
    if (text === null) throw new HpackError('a string is not in the Huffman code')
    return text
  }
}

/** Returns the size of a header field, as HPACK counts it for tables and header lists. */
const headerFieldSize = ({ name, value }: HeaderField): number => name.length + value.length + 32

/** Reads the header blocks of one connection, in their order (RFC 7541). */
export class HpackDecoder {
  readonly #maxTableBytes: number
  #limit: number
  /** The dynamic table. The newest field is last. */
  readonly #table: HeaderField[] = []
  #bytes = 0
  /** Counts the instructions that changed the table. */
  changes = 0

  constructor(maxTableBytes: number) {
    this.#maxTableBytes = maxTableBytes
    this.#limit = maxTableBytes
  }

  /**
   * Returns the fields of a block, or null if their total size exceeds `maxBytes`.
   *
   * @throws HpackError
   */
  read(bytes: Uint8Array, maxBytes: number): readonly HeaderField[] | null {
    const block = new HeaderBlockReader(bytes)
    while (block.next >> 5 === 1) this.#resize(block.number(0x1f))
    const fields: HeaderField[] = []
    let size = 0
    while (!block.isOver) {
      const field = this.#field(block)
      size += headerFieldSize(field)
      if (size <= maxBytes) fields.push(field)
    }
    return size <= maxBytes ? fields : null
  }

  #field(block: HeaderBlockReader): HeaderField {
    const { next } = block
    if (next >= 0x80) return this.#lookUp(block.number(0x7f))
    if (next >= 0x40) {
      const field = getCachedField(this.#name(block, 0x3f), block.text())
      this.#add(field)
      return field
    }
    if (next >= 0x20) throw new HpackError('the size of the table changes after a field')
    return createHeaderField(this.#name(block, 0x0f), block.text(), next >= 0x10)
  }

  #name(block: HeaderBlockReader, mask: number): ValidatedHeaderName {
    const index = block.number(mask)
    return index === 0 ? validateHeaderName(block.text()) : this.#lookUp(index)
  }

  #lookUp(index: number): HeaderField {
    const field = STATIC_FIELDS[index] ?? this.#table[this.#table.length - 1 + STATIC_FIELDS.length - index]
    if (index === 0 || field === undefined) throw new HpackError('the table has no such field')
    return field
  }

  #resize(limit: number): void {
    if (limit > this.#maxTableBytes) throw new HpackError('the new size of the table is over its limit')
    this.#limit = limit
    this.#shrink(limit)
  }

  #add(field: HeaderField): void {
    const size = headerFieldSize(field)
    this.#shrink(this.#limit - size)
    // A field that is larger than the table is not added. The table is left empty.
    if (size > this.#limit) return
    this.#table.push(field)
    this.#bytes += size
  }

  #shrink(bytes: number): void {
    this.changes += 1
    while (this.#bytes > bytes) {
      const oldest = this.#table.shift()
      if (oldest === undefined) return
      this.#bytes -= headerFieldSize(oldest)
    }
  }
}
