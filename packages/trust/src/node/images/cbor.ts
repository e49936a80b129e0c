// A small reader and writer for CBOR, the binary format of Notation's COSE signatures.

/** A value of CBOR (RFC 8949). A tag is replaced by its content. */
export type Cbor = number | string | boolean | null | Uint8Array | readonly Cbor[] | ReadonlyMap<Cbor, Cbor>

const MAX_DEPTH = 8
const SIMPLE: ReadonlyMap<number, Cbor> = new Map([
  [20, false],
  [21, true],
  [22, null],
])

/**
 * Decodes the part of CBOR that signatures use: definite lengths, and no floating-point numbers.
 *
 * @throws RangeError for all other input, and for a map that has a key twice.
 */
export function decodeCbor(bytes: Uint8Array): Cbor {
  let at = 0
  const take = (length: number): Uint8Array => {
    if (length > bytes.length - at) throw new RangeError('CBOR is truncated')
    at += length
    return bytes.subarray(at - length, at)
  }
  const read = (depth: number): Cbor => {
    const [head = 0] = take(1)
    // The major types are 0 and 1 for integers, 2 for bytes, 3 for text, 4 for a list, 5 for a map, 6 for a tag, and 7
    // for simple values. An `info` below 24 is the value or the length itself. From 24 to 27, that follows in 1 to 8
    // bytes.
    const [major, info] = [head >> 5, head & 31]
    if (depth > MAX_DEPTH || info > 27) throw new RangeError('CBOR is too deep, or has no definite length')
    const value = info < 24 ? info : take(2 ** (info - 24)).reduce((sum, byte) => sum * 256 + byte, 0)
    if (major < 2) return major === 0 ? value : -1 - value
    if (major === 2) return take(value)
    if (major === 3) return new TextDecoder().decode(take(value))
    if (major === 6) return read(depth + 1)
    const simple = major === 7 ? SIMPLE.get(info) : undefined
    if (simple !== undefined) return simple
    if (major === 7 || value > bytes.length - at) throw new RangeError('CBOR has an unknown value, or is truncated')
    if (major === 4) return Array.from({ length: value }, () => read(depth + 1))
    const map = new Map(Array.from({ length: value }, () => [read(depth + 1), read(depth + 1)] as const))
    if (map.size !== value) throw new RangeError('CBOR has a key twice')
    return map
  }
  const value = read(0)
  if (at !== bytes.length) throw new RangeError('CBOR has bytes after its end')
  return value
}

/** Encodes a byte string, with the shortest form of its length. */
export function encodeCborBytes(bytes: Uint8Array): Buffer {
  const { length } = bytes
  // 0x40 is the major type of bytes. From 0x58 on, the length follows in 1, 2 or 4 bytes.
  if (length < 24) return Buffer.concat([Buffer.of(0x40 + length), bytes])
  const width = length < 0x100 ? 1 : length < 0x1_0000 ? 2 : 4
  const head = Buffer.alloc(1 + width, 0x58 + Math.log2(width))
  head.writeUIntBE(length, 1, width)
  return Buffer.concat([head, bytes])
}
