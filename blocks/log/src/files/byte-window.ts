import type { ReadHandle } from '@leastwise/raftlog/ports.ts'

// Large enough that a read costs little compared with the decryption, and small enough to fit in a CPU cache.
const WINDOW_BYTES = 1024 * 1024

/** A read buffer that moves forward through a file, so that one read serves many frames. */
export interface ByteWindow {
  /** Returns a view of these bytes if they are buffered, or null. The view is valid until the next `load`. */
  readonly peek: (offset: number, length: number) => Uint8Array | null
  /** Refills the buffer from `offset`, and returns `length` bytes. Returns fewer only at the end of the file. */
  readonly load: (offset: number, length: number) => Promise<Uint8Array>
}

export function byteWindow(handle: ReadHandle, limit: number): ByteWindow {
  let held: Uint8Array = new Uint8Array(0)
  let start = 0
  return {
    peek: (offset, length) =>
      offset >= start && offset + length <= start + held.length
        ? held.subarray(offset - start, offset - start + length)
        : null,
    load: async (offset, length) => {
      held = await handle.read(offset, Math.min(Math.max(length, WINDOW_BYTES), limit - offset))
      start = offset
      return held.subarray(0, length)
    },
  }
}
