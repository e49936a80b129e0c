/** Reads big-endian fields from a byte array in sequence. A read past the end of the array throws. */
export interface ByteCursor {
  readonly offset: () => number
  readonly remaining: () => number
  readonly u8: () => number
  readonly u16: () => number
  readonly u32: () => number
  readonly u64: () => bigint
  /** Returns a copy of the next `length` bytes. */
  readonly bytes: (length: number) => Uint8Array<ArrayBuffer>
  /** Reads an ASCII string with a length prefix of one byte, as `shortText` writes it. */
  readonly text: () => string
}

export function byteCursor(data: Uint8Array, short: () => Error): ByteCursor {
  const view = new DataView(data.buffer, data.byteOffset, data.byteLength)
  let at = 0
  const take = (length: number): number => {
    if (data.length - at < length) throw short()
    at += length
    return at - length
  }
  const bytes = (length: number): Uint8Array<ArrayBuffer> => {
    const from = take(length)
    return new Uint8Array(data.subarray(from, from + length))
  }
  const u8 = (): number => view.getUint8(take(1))
  return {
    offset: () => at,
    remaining: () => data.length - at,
    u8,
    u16: () => view.getUint16(take(2)),
    u32: () => view.getUint32(take(4)),
    u64: () => view.getBigUint64(take(8)),
    bytes,
    text: () => Array.from(bytes(u8()), (byte) => String.fromCharCode(byte)).join(''),
  }
}

/**
 * Calls `read` with a cursor over `data`, and returns its result. Returns null if `read` reads past the end of the
 * data.
 */
export function readFields<T>(data: Uint8Array, read: (cursor: ByteCursor) => T | null): T | null {
  const short = new RangeError('ends too early')
  try {
    return read(byteCursor(data, () => short))
  } catch (error) {
    if (error === short) return null
    throw error
  }
}
