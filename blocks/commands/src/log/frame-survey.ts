import { type ByteWindow, byteWindow } from '@leastwise/log/files/byte-window.ts'
import {
  decodeFrameHead,
  FRAME_HEAD_BYTES,
  FRAME_OVERHEAD_BYTES,
  type FrameContext,
  type FrameHead,
  isLinked,
  openFrame,
  trueTag,
} from '@leastwise/log/files/frame.ts'
import { marks, mayStandIn, type Tail, tailAt } from '@leastwise/log/files/torn-tail.ts'
import type { RaftLogErrorCode } from '@leastwise/raftlog/errors.ts'
import { type DecodedHeader, generationOf, TAG_BYTES } from '@leastwise/raftlog/format/file-header.ts'
import type { CipherSuite, ReadHandle } from '@leastwise/raftlog/ports.ts'
import { oneByteChanges } from './one-byte.ts'

/** An open file whose header could be decoded. `frames` is null if the file's key is not available. */
export interface SurveyedFile {
  readonly name: string
  readonly handle: ReadHandle
  readonly header: DecodedHeader
  readonly frames: FrameContext | null
}

/** The kinds of harmless bytes that can follow the last frame of a log. See {@link Tail}. */
export type TailContent = Exclude<Tail['holds'], 'damage'>

/** One item that {@link surveyFrames} yields. Together, the items cover every byte after the file's header. */
export type SurveyStep =
  | {
      readonly kind: 'frame'
      readonly offset: number
      readonly lengthBytes: number
      readonly head: FrameHead
      /** The decrypted body, or null without the key. */
      readonly body: Uint8Array<ArrayBuffer> | null
      /** The frame's authentication tag, to which the next frame or segment must be chained. */
      readonly tag: Uint8Array<ArrayBuffer>
    }
  | {
      readonly kind: 'damage'
      readonly offset: number
      readonly lengthBytes: number
      readonly code: RaftLogErrorCode
      /** True if only a frame's header or tag was damaged, and could be restored. That frame is the next item. */
      readonly isMended: boolean
    }
  /** The bytes after the last frame, if they are not damage. */
  | { readonly kind: 'tail'; readonly offset: number; readonly lengthBytes: number; readonly holds: TailContent }

/** Options of {@link surveyFrames}. */
export interface SurveyOptions {
  readonly suite: CipherSuite
  /** True for the last segment of a log. A crash can leave a partial frame only at the end of that file. */
  readonly mayBeTorn: boolean
  /** The last tag of this file, as recorded in the header of the next segment. */
  readonly endTag?: Uint8Array | undefined
  readonly signal?: AbortSignal | undefined
}

/**
 * The maximum number of bytes that the search for the next valid frame decrypts without success, in one file. An
 * attacker can forge frame headers without the key, and each would cost the decryption of a whole frame. Accidental
 * damage needs only a few frames.
 */
// Limit: failed decryption per damaged file. Beyond it: the rest of the file counts as lost.
export const SEARCH_BYTES: number = 64 * 1024 * 1024
// The search reads small pieces, because the next frame is usually close to the damage.
const SCAN_BYTES = 64 * 1024
// An attempt to repair a head uses this much of the search budget. Decrypting this many bytes takes about as long.
const MENDING_BYTES = 64 * 1024

interface Here {
  readonly offset: number
  readonly number: number
  readonly previous: Uint8Array<ArrayBuffer>
}

type Looked =
  | {
      readonly kind: 'good'
      readonly head: FrameHead
      readonly body: Uint8Array<ArrayBuffer> | null
      readonly tag: Uint8Array<ArrayBuffer>
    }
  | {
      readonly kind: 'bad'
      readonly code: RaftLogErrorCode
      readonly head: FrameHead | null
      readonly isDisplaced: boolean
    }

const bad = (code: RaftLogErrorCode, head: FrameHead | null = null, isDisplaced = false): Looked => ({
  kind: 'bad',
  code,
  head,
  isDisplaced,
})

const view = async (window: ByteWindow, offset: number, length: number): Promise<Uint8Array> =>
  window.peek(offset, length) ?? (await window.load(offset, length))

/** Reads the frame at one position of a file. Returns the frame if it is valid there, or else the reason why not. */
async function look(file: SurveyedFile, window: ByteWindow, here: Here, suite: CipherSuite): Promise<Looked> {
  const left = file.handle.sizeBytes - here.offset
  if (left < FRAME_HEAD_BYTES) return bad('RECORD_TRUNCATED')
  const headBytes = await view(window, here.offset, FRAME_HEAD_BYTES)
  const head = decodeFrameHead(headBytes, suite)
  if (head === null || head.life === file.header.over) return bad('RECORD_NOT_AUTHENTIC')
  if (!mayStandIn(file.header, head) || !isLinked(headBytes, here.previous))
    return bad('RECORD_NOT_AUTHENTIC', head, true)
  const length = FRAME_OVERHEAD_BYTES + head.bodyBytes
  if (left < length) return bad('RECORD_TRUNCATED', head)
  const frame = await view(window, here.offset, length)
  const body = file.frames === null ? null : openFrame(file.frames, here, frame)
  if (body === null && file.frames !== null) return bad('RECORD_NOT_AUTHENTIC', head)
  return { kind: 'good', head, body, tag: new Uint8Array(frame.subarray(length - TAG_BYTES)) }
}

/**
 * Searches for the next valid frame after damage. The tag of a frame covers the frame's number, but it is unknown how
 * many frames were lost. So the search tries each possible number.
 */
async function search(
  file: SurveyedFile,
  window: ByteWindow,
  from: Here,
  { suite, signal }: SurveyOptions,
  budget: { bytes: number },
): Promise<Here | null> {
  const limit = file.handle.sizeBytes
  const life = generationOf(file.header)
  for (let start = from.offset + 1; start + FRAME_HEAD_BYTES <= limit; start += SCAN_BYTES) {
    signal?.throwIfAborted()
    // Copy the bytes, because the check of a candidate moves the window.
    const base = Math.max(start - TAG_BYTES, file.header.lengthBytes)
    const until = Math.min(start + SCAN_BYTES + FRAME_HEAD_BYTES - 1, limit)
    const bytes = new Uint8Array(await view(window, base, until - base))
    for (const inside of marks(bytes, Math.max(start - base, TAG_BYTES))) {
      const at = base + inside
      const headBytes = bytes.subarray(inside, inside + FRAME_HEAD_BYTES)
      const head = decodeFrameHead(headBytes, suite)
      const previous = new Uint8Array(bytes.subarray(inside - TAG_BYTES, inside))
      if (head?.life !== life || !isLinked(headBytes, previous)) continue
      const most = from.number + 1 + Math.floor((at - from.offset) / FRAME_OVERHEAD_BYTES)
      for (let number = from.number + 1; number <= most; number += 1) {
        const here = { offset: at, number, previous }
        const looked = await look(file, window, here, suite)
        if (looked.kind === 'good') return here
        if (looked.code === 'RECORD_TRUNCATED') break
        budget.bytes -= FRAME_OVERHEAD_BYTES + head.bodyBytes
        if (budget.bytes < 0) return null
      }
    }
  }
  return null
}

/** Repairs a frame head with one wrong byte. The checksum gives the candidates, and the frame's tag confirms one. */
async function mendHead(
  file: SurveyedFile,
  window: ByteWindow,
  here: Here,
  suite: CipherSuite,
  budget: { bytes: number },
): Promise<Extract<Looked, { kind: 'good' }> | null> {
  const left = file.handle.sizeBytes - here.offset
  if (file.frames === null || left < FRAME_OVERHEAD_BYTES || budget.bytes < MENDING_BYTES) return null
  budget.bytes -= MENDING_BYTES
  const found = new Uint8Array(await view(window, here.offset, FRAME_HEAD_BYTES))
  for (const bytes of oneByteChanges(found, suite)) {
    const head = decodeFrameHead(bytes, suite)
    const length = FRAME_OVERHEAD_BYTES + (head?.bodyBytes ?? 0)
    if (head?.life !== generationOf(file.header) || !isLinked(bytes, here.previous) || left < length) continue
    const frame = new Uint8Array(await view(window, here.offset, length))
    frame.set(bytes)
    const body = openFrame(file.frames, here, frame)
    if (body !== null) return { kind: 'good', head, body, tag: frame.slice(length - TAG_BYTES) }
  }
  return null
}

/**
 * Recovers a frame in which only the tag is damaged. It computes the correct tag, and accepts the frame if the next
 * frame or segment is chained to that tag.
 */
async function vouched(
  file: SurveyedFile,
  window: ByteWindow,
  here: Here,
  head: FrameHead,
  { suite, endTag }: SurveyOptions,
): Promise<Extract<Looked, { kind: 'good' }> | null> {
  const length = FRAME_OVERHEAD_BYTES + head.bodyBytes
  if (file.frames === null || file.handle.sizeBytes - here.offset < length) return null
  const frame = await view(window, here.offset, length)
  const found = trueTag(file.frames, here, frame)
  if (found === null) return null
  const { tag, body } = found
  const next = { offset: here.offset + length, number: here.number + 1, previous: tag }
  const isNamed =
    next.offset === file.handle.sizeBytes
      ? endTag?.every((byte, at) => tag[at] === byte) === true
      : (await look(file, window, next, suite)).kind === 'good'
  return isNamed ? { kind: 'good', head, body, tag } : null
}

/**
 * Reads all frames of one file. After damage, it continues at the next valid frame.
 *
 * With the key, a frame is yielded only if it is authentic at its position. Without the key, only the checksum of its
 * header and its link to the previous tag are checked. At most one frame and a buffer of 1 MiB are held in memory.
 */
export async function* surveyFrames(
  file: SurveyedFile,
  options: SurveyOptions,
): AsyncGenerator<SurveyStep, void, void> {
  const { suite, mayBeTorn, signal } = options
  const limit = file.handle.sizeBytes
  const window = byteWindow(file.handle, limit)
  const budget = { bytes: SEARCH_BYTES }
  let here: Here = { offset: file.header.lengthBytes, number: 0, previous: file.header.tag }
  while (here.offset < limit) {
    signal?.throwIfAborted()
    const { offset } = here
    let looked = await look(file, window, here, suite)
    if (looked.kind === 'bad') {
      const { code, head, isDisplaced } = looked
      const mended =
        head === null
          ? await mendHead(file, window, here, suite, budget)
          : isDisplaced
            ? null
            : await vouched(file, window, here, head, options)
      if (mended === null) {
        const next = await search(file, window, here, options, budget)
        if (next === null && mayBeTorn && !isDisplaced) {
          const { holds } = await tailAt(file.handle, offset, file.header, suite)
          if (holds !== 'damage') {
            yield { kind: 'tail', offset, lengthBytes: limit - offset, holds }
            return
          }
        }
        yield { kind: 'damage', offset, lengthBytes: (next?.offset ?? limit) - offset, code, isMended: false }
        if (next === null) return
        here = next
        continue
      }
      const end = offset + FRAME_OVERHEAD_BYTES + mended.head.bodyBytes
      const place =
        head === null ? { offset, lengthBytes: FRAME_HEAD_BYTES } : { offset: end - TAG_BYTES, lengthBytes: TAG_BYTES }
      yield { kind: 'damage', ...place, code, isMended: true }
      looked = mended
    }
    const lengthBytes = FRAME_OVERHEAD_BYTES + looked.head.bodyBytes
    yield { kind: 'frame', offset, lengthBytes, head: looked.head, body: looked.body, tag: looked.tag }
    here = { offset: offset + lengthBytes, number: here.number + 1, previous: looked.tag }
  }
}
