// Speeds up the replay of a log: while the caller processes one part of a file, the next part is already being read.
//
// Two buffers alternate. Reads are answered from the held one, while a prefetch fills the spare one. A read may begin
// in the held bytes and end in the prefetched ones. So a prefetch leaves room at the start of its buffer, and the rest
// of the held bytes is copied there.

import type { ReadHandle } from '../../ports.ts'

/** Reads from a file at `offset` into the buffer `into`. Resolves with the number of bytes that were read. */
export type FillFrom = (into: Uint8Array, offset: number) => Promise<number>

/** The number of bytes to read ahead. It equals the size of one read while a log is replayed. */
export const AHEAD_BYTES: number = 1024 * 1024
// Free space at the start of the buffer, for the unused rest of the previous read. A frame is rarely larger.
const ROOM_BYTES = AHEAD_BYTES

/** A range of the file in memory. It has `length` bytes, and starts at `offset` in the file and at `at` in `buffer`. */
interface Stretch {
  readonly buffer: Uint8Array<ArrayBuffer>
  readonly at: number
  readonly offset: number
  readonly length: number
}

const endOf = ({ offset, length }: Stretch): number => offset + length

/** Returns where an offset of the file lies in the buffer of a stretch. */
const indexIn = (stretch: Stretch, offset: number): number => stretch.at + offset - stretch.offset

/** Joins the held bytes from `offset` on with the prefetched ones, by copying them into the room in front of those. */
function joinStretches(held: Stretch, prefetched: Stretch, offset: number): Stretch {
  const restBytes = endOf(held) - offset
  const from = indexIn(held, offset)
  const at = prefetched.at - restBytes
  prefetched.buffer.set(held.buffer.subarray(from, from + restBytes), at)
  return { buffer: prefetched.buffer, at, offset, length: restBytes + prefetched.length }
}

/** Whether a read can be answered from the held bytes joined with a prefetch. */
function fitsPrefetch(held: Stretch, offset: number, length: number): boolean {
  const restBytes = endOf(held) - offset
  const beginsInHeld = offset >= held.offset && restBytes >= 0
  const restFitsRoom = restBytes <= ROOM_BYTES
  const endsInPrefetch = length <= restBytes + AHEAD_BYTES
  return beginsInHeld && restFitsRoom && endsInPrefetch
}

/**
 * Holds one unused buffer for the next file. A replay reads many files, and the buffers of closed files would otherwise
 * stay until a garbage collection, which may come much later.
 */
export interface SpareBuffer {
  buffer: Uint8Array<ArrayBuffer> | null
}

/** Returns a buffer of at least `length` bytes: the file's own one, or else the shared one, or else a new one. */
function takeBuffer(own: Uint8Array<ArrayBuffer>, sharedSpare: SpareBuffer, length: number): Uint8Array<ArrayBuffer> {
  if (own.length >= length) return own
  const { buffer: sharedBuffer } = sharedSpare
  if (sharedBuffer === null || sharedBuffer.length < length) return new Uint8Array(length)
  sharedSpare.buffer = null
  return sharedBuffer
}

/**
 * Creates the `read` function of a file. When reads are sequential, it prefetches the next bytes while the caller
 * processes the current ones. All reads share two buffers, because allocating a buffer costs more than the read.
 */
export function readAhead(
  sizeBytes: number,
  fill: FillFrom,
  sharedSpare: SpareBuffer = { buffer: null },
): {
  readonly read: ReadHandle['read']
  /** Resolves when no prefetch is running. Do not call `read` afterwards. */
  readonly settled: () => Promise<void>
} {
  let heldStretch: Stretch = { buffer: new Uint8Array(0), at: 0, offset: 0, length: 0 }
  let spareBuffer = new Uint8Array(0)
  let lastLength = 0
  // The running prefetch. It resolves with null if it fails. The next `read` of these bytes tries again, and reports
  // the error.
  let prefetch: Promise<Stretch | null> | null = null

  const beginPrefetch = (): void => {
    const offset = endOf(heldStretch)
    const length = Math.min(AHEAD_BYTES, sizeBytes - offset)
    if (length <= 0) return
    const buffer = takeBuffer(spareBuffer, sharedSpare, ROOM_BYTES + AHEAD_BYTES)
    spareBuffer = buffer
    prefetch = fill(buffer.subarray(ROOM_BYTES, ROOM_BYTES + length), offset).then(
      (filledBytes) => ({ buffer, at: ROOM_BYTES, offset, length: filledBytes }),
      () => null,
    )
  }

  /** Makes this range of the file the held one. The buffer that was held before becomes the spare one. */
  const load = async (offset: number, length: number): Promise<void> => {
    const prefetched = await prefetch
    prefetch = null
    if (prefetched !== null && fitsPrefetch(heldStretch, offset, length)) {
      const joined = joinStretches(heldStretch, prefetched, offset)
      spareBuffer = heldStretch.buffer
      heldStretch = joined
      return
    }
    // A read of this length is likely part of a replay. It gets the layout of a prefetch, so that a later prefetch can
    // reuse the buffer.
    const at = length === AHEAD_BYTES ? ROOM_BYTES : 0
    const buffer = takeBuffer(spareBuffer, sharedSpare, at + length)
    // `buffer` may be the spare one, which is not free while it is being filled.
    spareBuffer = new Uint8Array(0)
    const filledBytes = await fill(buffer.subarray(at, at + length), offset)
    spareBuffer = heldStretch.buffer
    heldStretch = { buffer, at, offset, length: filledBytes }
  }

  return {
    read: async (offset, length) => {
      // Only a replay is worth a prefetch: its last read was large, and this one goes on from the held bytes.
      const isSequential = lastLength >= AHEAD_BYTES && offset > heldStretch.offset && offset <= endOf(heldStretch)
      lastLength = length
      const needsLoad = offset < heldStretch.offset || offset + length > endOf(heldStretch)
      if (needsLoad) await load(offset, length)
      if (isSequential && prefetch === null) beginPrefetch()
      const at = indexIn(heldStretch, offset)
      return heldStretch.buffer.subarray(at, at + Math.min(length, endOf(heldStretch) - offset))
    },
    settled: async () => {
      await prefetch
      // The held buffer is not reused, because the caller may still use the result of the last read.
      if (spareBuffer.length === ROOM_BYTES + AHEAD_BYTES) sharedSpare.buffer = spareBuffer
      spareBuffer = new Uint8Array(0)
    },
  }
}
