import { RaftLogError, type RecordPlace } from '@leastwise/raftlog/errors.ts'
import { generationOf, TAG_BYTES } from '@leastwise/raftlog/format/file-header.ts'
import type { CipherSuite } from '@leastwise/raftlog/ports.ts'
import { byteWindow } from './byte-window.ts'
import {
  decodeFrameHead,
  FRAME_HEAD_BYTES,
  FRAME_OVERHEAD_BYTES,
  type FrameHead,
  isLinked,
  openFrame,
} from './frame.ts'
import type { ProvenFile } from './log-context.ts'

// Specification: good frames
// - intact, good: A head is _intact_ if its checksum matches. A frame is _good_ if its head is intact and has the
//   generation of the file, and its body opens. No frame begins with a zero. An intact head with neither the generation
//   of the file nor that of the older file below is refused.

/**
 * The result of reading the next frame. `broken` means that there is no complete, authentic frame at this offset. The
 * caller decides whether a crash can explain that.
 */
export type WalkStep =
  | { readonly kind: 'frame'; readonly head: FrameHead; readonly body: Uint8Array<ArrayBuffer> }
  | { readonly kind: 'skipped'; readonly head: FrameHead }
  | { readonly kind: 'end' }
  | { readonly kind: 'broken'; readonly incomplete: boolean }

/** Reads the frames of one file in order. It authenticates each frame that it decrypts, including its position. */
export interface FrameWalk {
  /** Reads the next frame. If `skip` returns true for its head, the frame is not decrypted or authenticated. */
  readonly next: (skip?: (head: FrameHead) => boolean) => Promise<WalkStep>
  /** Returns the file offset of the next frame. */
  readonly offset: () => number
  /** Returns the authentication tag of the last frame that was read. Before the first frame, that of the header. */
  readonly tag: () => Uint8Array<ArrayBuffer>
  readonly place: () => RecordPlace
}

export function frameWalk(file: ProvenFile, limit: number, suite: CipherSuite): FrameWalk {
  const window = byteWindow(file.handle, limit)
  let offset = file.header.lengthBytes
  let number = 0
  let tag = file.header.tag
  const life = generationOf(file.header)
  const place = (): RecordPlace => ({ file: file.name, offset })
  const view = async (at: number, length: number): Promise<Uint8Array> =>
    window.peek(at, length) ?? (await window.load(at, length))
  return {
    offset: () => offset,
    tag: () => tag,
    place,
    next: async (skip) => {
      if (offset === limit) return { kind: 'end' }
      if (limit - offset < FRAME_HEAD_BYTES) return { kind: 'broken', incomplete: true }
      const headBytes = await view(offset, FRAME_HEAD_BYTES)
      const head = decodeFrameHead(headBytes, suite)
      // In a reused file, frames of the old content can follow the last new frame.
      if (head === null || head.life === file.header.over) return { kind: 'broken', incomplete: false }
      // A crash can leave a partial frame, but never an intact head of another file or position.
      if (head.life !== life || !isLinked(headBytes, tag)) throw brokenFrame(place(), false)
      const length = FRAME_OVERHEAD_BYTES + head.bodyBytes
      if (limit - offset < length) return { kind: 'broken', incomplete: true }
      const frame = await view(offset, length)
      let body: Uint8Array<ArrayBuffer> | null = null
      if (skip?.(head) !== true) {
        body = openFrame(file.frames, { number, previous: tag }, frame)
        if (body === null) return { kind: 'broken', incomplete: false }
      }
      tag = new Uint8Array(frame.subarray(length - TAG_BYTES))
      offset += length
      number += 1
      return body === null ? { kind: 'skipped', head } : { kind: 'frame', head, body }
    },
  }
}

/** Creates the error for a truncated or unauthentic frame that a crash cannot explain. */
export const brokenFrame = (place: RecordPlace, incomplete: boolean): RaftLogError =>
  incomplete
    ? new RaftLogError('RECORD_TRUNCATED', 'the frame is truncated; restore the log from a backup', { place })
    : new RaftLogError('RECORD_NOT_AUTHENTIC', 'the frame is not authentic; restore the log from a backup', {
        place,
      })
