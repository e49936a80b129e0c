import { concatBytes } from '@leastwise/base'
import { RaftLogError } from '../../errors.ts'

/** Reads exact numbers of bytes from a stream that delivers chunks of any size. */
export interface ByteFeed {
  /** Returns the next `length` bytes in a new array. Rejects with `BACKUP_TRUNCATED` if the stream ends earlier. */
  readonly take: (length: number) => Promise<Uint8Array<ArrayBuffer>>
  /** Whether the stream has no more bytes. */
  readonly isAtEnd: () => Promise<boolean>
  /** Closes the underlying stream. */
  readonly close: () => Promise<void>
}

/** Creates a {@link ByteFeed}. It buffers only one chunk of the source, and the bytes that were requested. */
export function byteFeed(source: AsyncIterable<Uint8Array>, signal?: AbortSignal): ByteFeed {
  const pieces = source[Symbol.asyncIterator]()
  let piece: Uint8Array = new Uint8Array(0)
  let isDone = false
  const refill = async (): Promise<void> => {
    while (piece.length === 0 && !isDone) {
      signal?.throwIfAborted()
      const next = await pieces.next()
      if (next.done === true) isDone = true
      else piece = next.value
    }
  }
  return {
    take: async (length) => {
      const parts: Uint8Array[] = []
      for (let missing = length; missing > 0;) {
        await refill()
        if (isDone) throw new RaftLogError('BACKUP_TRUNCATED', 'the end of the backup is missing; copy it again')
        const part = new Uint8Array(piece.subarray(0, missing))
        parts.push(part)
        piece = piece.subarray(part.length)
        missing -= part.length
      }
      return concatBytes(parts)
    },
    isAtEnd: async () => {
      await refill()
      return isDone
    },
    close: async () => {
      if (!isDone) await pieces.return?.()
      isDone = true
    },
  }
}
