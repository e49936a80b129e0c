// Reads git's output for the search for leaked tokens. It has a line before each object, and then the object's bytes.

const LINE_FEED = 10
// This is far longer than any line of git's output. It limits the buffering of a stream without line feeds.
const MAX_LINE_BYTES = 4096

/** Reads a byte stream as lines and as blocks of known length. */
export interface ByteReader {
  /**
   * Returns the next line without its line feed. Returns `null` if the stream ends first, or if the line is longer than
   * 4096 bytes.
   */
  readonly line: () => Promise<string | null>
  /** Returns the next 1 to `limit` bytes. Returns `null` at the end of the stream. */
  readonly some: (limit: number) => Promise<Buffer | null>
  /** Like `some`, but returns fewer than `length` bytes only if the stream ends first. */
  readonly all: (length: number) => Promise<Buffer | null>
}

/** Creates a {@link ByteReader} for a stream of chunks. Await each call of the reader before you make the next call. */
export function byteReader(chunks: AsyncIterable<Buffer>): ByteReader {
  const source = chunks[Symbol.asyncIterator]()
  let rest: Buffer = Buffer.alloc(0)

  const some = async (limit: number): Promise<Buffer | null> => {
    while (rest.length === 0) {
      const next = await source.next()
      if (next.done === true) return null
      rest = next.value
    }
    const part = rest.subarray(0, limit)
    rest = rest.subarray(part.length)
    return part
  }

  const all = async (length: number): Promise<Buffer | null> => {
    let bytes = await some(length)
    while (bytes !== null && bytes.length < length) {
      const part = await some(length - bytes.length)
      if (part === null) break
      bytes = Buffer.concat([bytes, part])
    }
    return bytes
  }

  const line = async (): Promise<string | null> => {
    let text = ''
    while (text.length <= MAX_LINE_BYTES) {
      const part = await some(MAX_LINE_BYTES)
      if (part === null) return null
      const end = part.indexOf(LINE_FEED)
      if (end >= 0) {
        rest = Buffer.concat([part.subarray(end + 1), rest])
        return text + part.toString('latin1', 0, end)
      }
      text += part.toString('latin1')
    }
    return null
  }
  return { line, some, all }
}
