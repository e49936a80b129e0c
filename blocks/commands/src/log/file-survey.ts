import { FRAME_TYPE, type FrameHead, NONCE_BYTES } from '@leastwise/log/files/frame.ts'
import { decodeBody } from '@leastwise/log/files/segment-walk.ts'
import { type Entry, MAX_FRAME_ENTRIES } from '@leastwise/raftlog/entry.ts'
import { RaftLogError, type RaftLogErrorCode } from '@leastwise/raftlog/errors.ts'
import { FILE_KIND } from '@leastwise/raftlog/format/file-header.ts'
import type { HardState } from '@leastwise/raftlog/format/hard-state.ts'
import { type SurveyedFile, type SurveyOptions, type SurveyStep, surveyFrames } from './frame-survey.ts'

/** A frame that passed all checks at its position in the file. */
export interface SurveyedFrame {
  readonly kind: 'frame'
  readonly offset: number
  readonly lengthBytes: number
  readonly head: FrameHead
  /** The entries of the frame. Null without the key, and in a snapshot file. */
  readonly entries: readonly Entry[] | null
  /** The frame's chunk of the snapshot. Null without the key, and in a segment file. */
  readonly chunk: Uint8Array<ArrayBuffer> | null
  readonly state: HardState | null
  readonly tag: Uint8Array<ArrayBuffer>
}

/** One item that {@link surveyFile} yields: a valid frame, a damaged range, or the harmless tail of the file. */
export type FileStep = SurveyedFrame | Exclude<SurveyStep, { readonly kind: 'frame' }>

/** Checks the order of the frames in one file. `check` returns the error code for the next frame, or null. */
interface Order {
  readonly check: (head: FrameHead) => RaftLogErrorCode | null
  /** Returns an error code if frames are missing at the end of the file, or null. */
  readonly end: () => RaftLogErrorCode | null
  /** Records that frames may be missing before the next frame. */
  readonly hole: () => void
}

function segmentOrder({ header }: SurveyedFile): Order {
  let { index, term } = header
  let ended = false
  let isHole = false
  return {
    check: (head) => {
      const { type, count } = head
      if (ended) return 'RECORD_MALFORMED'
      if (type === FRAME_TYPE.end) {
        ended = true
        return count === 0 && head.bodyBytes === (header.isCounted === true ? 0 : NONCE_BYTES)
          ? null
          : 'RECORD_MALFORMED'
      }
      if (type !== FRAME_TYPE.entries && type !== FRAME_TYPE.state) return 'RECORD_UNSUPPORTED_VERSION'
      if ((count === 0 && type === FRAME_TYPE.entries) || count > MAX_FRAME_ENTRIES) return 'RECORD_MALFORMED'
      if ((isHole ? head.index < index : head.index !== index) || head.term < term) return 'RECORD_MALFORMED'
      index = head.index + BigInt(count)
      term = head.term
      isHole = false
      return null
    },
    end: () => null,
    hole: () => {
      isHole = true
    },
  }
}

function snapshotOrder({ header }: SurveyedFile): Order {
  let nth = 0
  let ended = false
  let isHole = false
  return {
    check: ({ type, count, index, term }) => {
      const isLast = type === FRAME_TYPE.lastChunk
      const fits = !ended && (isLast || type === FRAME_TYPE.chunk) && index === header.index && term === header.term
      if (!fits || (isHole ? count < nth : count !== nth)) return 'RECORD_MALFORMED'
      nth = count + 1
      ended = isLast
      isHole = false
      return null
    },
    end: () => (ended ? null : 'RECORD_TRUNCATED'),
    hole: () => {
      isHole = true
    },
  }
}

/**
 * Reads all frames of a segment or snapshot, and yields their content. Invalid or misordered frames count as damage.
 */
export async function* surveyFile(file: SurveyedFile, options: SurveyOptions): AsyncGenerator<FileStep, void, void> {
  const isSnapshot = file.header.kind === FILE_KIND.snapshot
  const order = isSnapshot ? snapshotOrder(file) : segmentOrder(file)
  let end = file.header.lengthBytes
  for await (const step of surveyFrames(file, options)) {
    end = step.offset + step.lengthBytes
    if (step.kind !== 'frame') {
      // If only a head or tag was damaged and is repaired, its frame still follows. So there is no gap.
      if (step.kind === 'damage' && !step.isMended) {
        order.hole()
      }
      yield step
      continue
    }
    const { offset, lengthBytes, head, body, tag } = step
    const found = contents(head, body, isSnapshot, { file: file.name, offset })
    const code = order.check(head) ?? (found instanceof RaftLogError ? found.code : null)
    if (code !== null || found instanceof RaftLogError) {
      order.hole()
      yield { kind: 'damage', offset, lengthBytes, code: code ?? 'RECORD_MALFORMED', isMended: false }
      continue
    }
    yield { kind: 'frame', offset, lengthBytes, head, ...found, tag }
  }
  const code = order.end()
  if (code !== null) yield { kind: 'damage', offset: end, lengthBytes: 0, code, isMended: false }
}

function contents(
  head: FrameHead,
  body: Uint8Array<ArrayBuffer> | null,
  isSnapshot: boolean,
  place: { readonly file: string; readonly offset: number },
): RaftLogError | Pick<SurveyedFrame, 'entries' | 'state' | 'chunk'> {
  const holdsEntries = head.type === FRAME_TYPE.entries || head.type === FRAME_TYPE.state
  if (body === null || isSnapshot) return { entries: null, state: null, chunk: body }
  if (!holdsEntries || head.count > MAX_FRAME_ENTRIES) return { entries: [], state: null, chunk: null }
  try {
    return { ...decodeBody(head, body, place), chunk: null }
  } catch (error) {
    if (error instanceof RaftLogError) return error
    throw error
  }
}
