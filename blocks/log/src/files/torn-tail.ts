import { type DecodedHeader, generationOf } from '@leastwise/raftlog/format/file-header.ts'
import type { CipherSuite, ReadHandle } from '@leastwise/raftlog/ports.ts'
import {
  decodeFrameHead,
  type FoundHead,
  FRAME_HEAD_BYTES,
  FRAME_MARK,
  FRAME_OVERHEAD_BYTES,
  MAX_FRAME_BYTES,
} from './frame.ts'

/** Describes the bytes after the last authentic frame of the last segment. */
export interface Tail {
  /**
   * - `zeros`: preallocated zeros. Nothing is lost.
   * - `earlier`: the old content of a reused file. Nothing is lost.
   * - `torn`: a partly written frame, which was never acknowledged.
   * - `damage`: bytes that a crash cannot have left.
   */
  readonly holds: 'zeros' | 'earlier' | 'torn' | 'damage'
  /** The length of the partly written frame, as far as it can be distinguished from the old content. */
  readonly tornBytes: number
}

// The size of each read while a reused file is searched for frame heads.
const PIECE_BYTES = 1024 * 1024

const isZeros = (bytes: Uint8Array): boolean => bytes.every((byte) => byte === 0)

/**
 * Yields each offset, from `from` on, that could start a frame head: it has the first two bytes of the magic number,
 * and a whole head fits after it.
 */
export function* marks(bytes: Uint8Array, from: number): Generator<number, void, void> {
  const [first = 0, second = 0] = FRAME_MARK
  for (let at = bytes.indexOf(first, from); at >= 0; at = bytes.indexOf(first, at + 1)) {
    if (at + FRAME_HEAD_BYTES > bytes.length) return
    if (bytes[at + 1] === second) yield at
  }
}

/**
 * Yields the intact frame heads that begin at `from` or later. An encrypted body contains no such bytes, neither by
 * chance nor through entries that an attacker chose.
 */
function* heads(bytes: Uint8Array, from: number, suite: CipherSuite): Generator<FoundHead, void, void> {
  for (const at of marks(bytes, from)) {
    const head = decodeFrameHead(bytes.subarray(at, at + FRAME_HEAD_BYTES), suite)
    if (head !== null) yield head
  }
}

const tail = (holds: Tail['holds'], tornBytes = 0): Tail => ({ holds, tornBytes })

// Specification: end of the last segment
//   segment | nothing was interrupted | a write was interrupted
// - fresh | Only zeros follow | A broken frame follows. If its head is intact, it links to the tag before it, and only
//   zeros follow the frame. No other intact head follows, and no more bytes than the largest frame has
// - reused | 40 zeros follow, or fewer to the end of the file. Every intact head after them has the generation of the
//   older file | A broken frame follows. If its head is intact and of the generation of the segment, it links to the
//   tag before it. Every other intact head has the generation of the older file
/** Classifies the tail of a file that was not reused. A crash leaves at most one partial frame, followed by zeros. */
function tailOnZeros(rest: Uint8Array, suite: CipherSuite): Tail {
  if (rest.length > MAX_FRAME_BYTES) return tail('damage')
  if (isZeros(rest)) return tail('zeros')
  const head = decodeFrameHead(rest, suite)
  if (head !== null && !isZeros(rest.subarray(FRAME_OVERHEAD_BYTES + head.bodyBytes))) return tail('damage')
  for (const _ of heads(rest, 1, suite)) return tail('damage')
  return tail('torn', rest.length)
}

/**
 * Classifies the tail of a reused file. A crash leaves at most one partial frame, followed by old content. Old frames
 * have the generation `over`, so a later intact head with any other generation is damage. Each write is followed by
 * zeros for at least one head. If those zeros are still there, no further frame was started.
 */
async function tailOverEarlier(handle: ReadHandle, offset: number, over: number, suite: CipherSuite): Promise<Tail> {
  const { sizeBytes } = handle
  const first = new Uint8Array(await handle.read(offset, Math.min(FRAME_HEAD_BYTES, sizeBytes - offset)))
  const head = decodeFrameHead(first, suite)
  for (let start = offset; start < sizeBytes; start += PIECE_BYTES) {
    // The pieces overlap, so that a head that starts in this piece is read completely.
    const piece = await handle.read(start, Math.min(PIECE_BYTES + FRAME_HEAD_BYTES - 1, sizeBytes - start))
    for (const { life } of heads(piece, start === offset ? 1 : 0, suite)) if (life !== over) return tail('damage')
  }
  if (isZeros(first)) return tail('earlier')
  const isOurs = head !== null && head.life !== over
  return tail('torn', Math.min(sizeBytes - offset, isOurs ? FRAME_OVERHEAD_BYTES + head.bodyBytes : FRAME_HEAD_BYTES))
}

/**
 * Decides whether the bytes after the last authentic frame of the last segment are left by a crash, or are damage.
 * Frames are written one at a time, so a crash leaves at most one broken frame. The caller has already refused an
 * intact head at `offset` that belongs to another file, or that links to another tag.
 */
export async function tailAt(
  handle: ReadHandle,
  offset: number,
  header: DecodedHeader,
  suite: CipherSuite,
): Promise<Tail> {
  if (header.over !== null) return await tailOverEarlier(handle, offset, header.over, suite)
  return tailOnZeros(await handle.read(offset, Math.min(handle.sizeBytes - offset, MAX_FRAME_BYTES + 1)), suite)
}

/**
 * Whether a frame head has the generation of this file, or of the old content that the file overwrites. A crash cannot
 * leave any other head in the file.
 */
export const mayStandIn = (header: DecodedHeader, { life }: FoundHead): boolean =>
  life === generationOf(header) || life === header.over
