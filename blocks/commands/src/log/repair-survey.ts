import { parseFileName } from '@leastwise/log/files/file-names.ts'
import { type LogContext, proveHeader } from '@leastwise/log/files/log-context.ts'
import { RaftLogError, type RaftLogErrorCode } from '@leastwise/raftlog/errors.ts'
import { type DecodedHeader, FILE_KIND } from '@leastwise/raftlog/format/file-header.ts'
import type { HardState } from '@leastwise/raftlog/format/hard-state.ts'
import type { ReadHandle } from '@leastwise/raftlog/ports.ts'
import { type FileStep, type SurveyedFrame, surveyFile } from './file-survey.ts'
import type { SurveyOptions } from './frame-survey.ts'
import { mendHeader, withHeader } from './mend-header.ts'
import { logFileNames } from './tool-parts.ts'

/** A run of consecutive authentic frames in one segment. */
export interface Piece {
  /** The index of the first entry in the run. */
  readonly first: bigint
  /** The index after the last entry in the run. */
  readonly next: bigint
  readonly endTag: Uint8Array
  /** Whether the run starts right after the file's header. `atEnd` is true if no frame is missing after the run. */
  readonly atStart: boolean
  readonly atEnd: boolean
}

/** A segment whose header is authentic, with its runs of authentic frames. */
export interface GoodSegment extends NamedHeader {
  readonly pieces: readonly Piece[]
  /** The last hard state in the segment, or null. */
  readonly state: HardState | null
  /** The last tag of this segment, as recorded in the header of the next segment. */
  readonly endTag: Uint8Array | undefined
}

/** A damaged byte range of a file, with the error code for the damage. */
export interface LostPart {
  readonly file: string
  readonly offset: number
  readonly sizeBytes: number
  readonly code: RaftLogErrorCode
}

/** The authentic segments and snapshots in the directory of a damaged log. Each file is verified on its own. */
export interface RepairSurvey {
  /** The segments in the order of their sequence numbers, without duplicates. */
  readonly segments: readonly GoodSegment[]
  /** The intact snapshots, in the order of their indices. */
  readonly snapshots: readonly NamedHeader[]
  /** The highest sequence number in any segment's file name or header. */
  readonly lastSequence: bigint
  /** The highest index in an authentic snapshot header, even if that snapshot is damaged. 0 if there is none. */
  readonly lastSnapshot: bigint
}

/**
 * The maximum number of runs of authentic frames that a repair holds in memory. Later frames count as lost. Accidental
 * damage does not split a log into so many runs.
 */
export const MAX_PIECES: number = 1 << 16

/** An authentic file header, with the name of the file in which it was found. */
export interface NamedHeader {
  readonly file: string
  readonly header: DecodedHeader
  /** The corrected bytes of the header if it was damaged, and otherwise null. */
  readonly mended: Uint8Array | null
}

/** Authenticates the header of a file. If one byte of the header is wrong, it repairs the header first. */
async function readNamed(
  log: LogContext,
  handle: ReadHandle,
  file: string,
  lost: (part: LostPart) => void,
): Promise<NamedHeader> {
  try {
    return { file, header: (await proveHeader(log, handle, file)).header, mended: null }
  } catch (error) {
    const mended = error instanceof RaftLogError ? await mendHeader(log, handle, file) : null
    if (mended === null || !(error instanceof RaftLogError)) throw error
    const { header, bytes } = mended
    if (header.clusterId !== log.clusterId || header.logId !== log.logId) throw error
    lost({ file, offset: 0, sizeBytes: bytes.length, code: error.code })
    return { file, header, mended: bytes }
  }
}

/** Authenticates the headers of files. A file is identified by its header, so swapped file names lose no data. */
async function proveHeaders(
  log: LogContext,
  names: readonly string[],
  lost: (part: LostPart) => void,
): Promise<readonly NamedHeader[]> {
  const proven = new Map<string, NamedHeader>()
  for (const file of names) {
    try {
      const handle = await log.files.open(file)
      if (handle === null) continue
      try {
        const one = await readNamed(log, handle, file, lost)
        const { header } = one
        const isSnapshot = header.kind === FILE_KIND.snapshot
        const number = isSnapshot ? header.index : header.sequence
        const named = parseFileName(file)
        const isOwnName = named?.kind === (isSnapshot ? 'snapshot' : 'segment') && named.number === number
        if (!isOwnName) lost({ file, offset: 0, sizeBytes: 0, code: 'RECORD_NOT_AUTHENTIC' })
        const key = `${isSnapshot ? 'snapshot' : 'segment'} ${number}`
        if (isOwnName || !proven.has(key)) proven.set(key, one)
      } finally {
        await handle.close()
      }
    } catch (error) {
      if (!(error instanceof RaftLogError)) throw error
      lost({ file, offset: 0, sizeBytes: 0, code: error.code })
    }
  }
  return [...proven.values()]
}

const bySequence = (one: NamedHeader, other: NamedHeader): number =>
  one.header.sequence < other.header.sequence ? -1 : 1

/** Finds all authentic headers and frames in a log's directory. Calls `lost` for each damaged range. */
export async function surveyForRepair(
  log: LogContext,
  options: { readonly lost: (part: LostPart) => void; readonly signal?: AbortSignal | undefined },
): Promise<RepairSurvey> {
  const names = logFileNames(await log.files.list())
  const headers = await proveHeaders(log, names, options.lost)
  const named = names.map((name) => parseFileName(name)).flatMap((at) => (at?.kind === 'segment' ? [at.number] : []))
  const files = headers.filter(({ header }) => header.kind !== FILE_KIND.snapshot).sort(bySequence)
  const lastSequence = [...named, ...files.map(({ header }) => header.sequence)].reduce(
    (last, number) => (number > last ? number : last),
    0n,
  )
  const lastSnapshot = headers
    .flatMap(({ header }) => (header.kind === FILE_KIND.snapshot ? [header.index] : []))
    .reduce((last, index) => (index > last ? index : last), 0n)
  const segments: GoodSegment[] = []
  let room = MAX_PIECES
  for (const [at, one] of files.entries()) {
    const next = files[at + 1]?.header
    const endTag = next?.sequence === one.header.sequence + 1n ? next.previous : undefined
    const mayBeTorn = one.header.sequence === lastSequence
    const segment = await surveySegment(log, one, { ...options, endTag, mayBeTorn, room })
    room -= segment.pieces.length
    segments.push(segment)
  }
  const snapshots: NamedHeader[] = []
  for (const one of headers.filter(({ header }) => header.kind === FILE_KIND.snapshot)) {
    if (await isWholeSnapshot(log, one, options)) snapshots.push(one)
  }
  return {
    segments,
    snapshots: snapshots.sort((a, b) => (a.header.index < b.header.index ? -1 : 1)),
    lastSequence,
    lastSnapshot,
  }
}

interface SurveyOne {
  readonly lost: (part: LostPart) => void
  readonly signal?: AbortSignal | undefined
}

/** Opens a file whose header was authenticated earlier, and yields its frames and damaged ranges. */
export async function* stepsOf(
  log: LogContext,
  { file, header, mended }: NamedHeader,
  options: Omit<SurveyOptions, 'suite'>,
): AsyncGenerator<FileStep, void, void> {
  const opened = await log.files.open(file)
  if (opened === null) return
  const handle = mended === null ? opened : withHeader(opened, mended)
  try {
    const { frames } = await proveHeader(log, handle, file)
    yield* surveyFile({ name: file, handle, header, frames }, { suite: log.suite, ...options })
  } finally {
    await handle.close()
  }
}

/** Groups the frames of one segment into pieces, which are runs of consecutive frames. */
function pieceRow(header: DecodedHeader, room: number) {
  const pieces: Piece[] = [{ first: header.index, next: header.index, endTag: header.tag, atStart: true, atEnd: true }]
  let isOpen = true
  return {
    pieces,
    /** Adds a frame. Returns false if the frame needs a new piece, and the limit `room` is reached. */
    add: ({ head, tag }: SurveyedFrame): boolean => {
      const last = isOpen ? pieces.at(-1) : undefined
      if (last === undefined && pieces.length >= room) return false
      const next = head.index + BigInt(head.count)
      if (last === undefined) pieces.push({ first: head.index, next, endTag: tag, atStart: false, atEnd: true })
      else pieces[pieces.length - 1] = { ...last, next, endTag: tag }
      isOpen = true
      return true
    },
    /** Records a gap: the current piece ends, and the next frame starts a new piece. */
    hole: (): void => {
      const last = pieces.at(-1)
      if (last !== undefined) pieces[pieces.length - 1] = { ...last, atEnd: false }
      isOpen = false
    },
  }
}

async function surveySegment(
  log: LogContext,
  one: NamedHeader,
  {
    lost,
    room,
    ...options
  }: SurveyOne & { readonly mayBeTorn: boolean; readonly endTag: Uint8Array | undefined; readonly room: number },
): Promise<GoodSegment> {
  const { file, header } = one
  const row = pieceRow(header, room)
  let state: HardState | null = null
  try {
    for await (const step of stepsOf(log, one, options)) {
      if (step.kind === 'tail') continue
      if (step.kind === 'damage') {
        const { offset, lengthBytes: sizeBytes, code } = step
        lost({ file, offset, sizeBytes, code })
        if (!step.isMended) row.hole()
        continue
      }
      if (!row.add(step)) {
        lost({ file, offset: step.offset, sizeBytes: 0, code: 'RECORD_NOT_AUTHENTIC' })
        break
      }
      state = step.state ?? state
    }
  } catch (error) {
    if (!(error instanceof RaftLogError)) throw error
    lost({ file, offset: 0, sizeBytes: 0, code: error.code })
    row.hole()
  }
  return { ...one, pieces: row.pieces, state, endTag: options.endTag }
}

async function isWholeSnapshot(log: LogContext, one: NamedHeader, { lost, signal }: SurveyOne): Promise<boolean> {
  let isWhole = true
  try {
    for await (const step of stepsOf(log, one, { mayBeTorn: false, signal })) {
      if (step.kind !== 'damage') continue
      const { offset, lengthBytes: sizeBytes, code } = step
      lost({ file: one.file, offset, sizeBytes, code })
      isWhole &&= step.isMended
    }
  } catch (error) {
    if (!(error instanceof RaftLogError)) throw error
    lost({ file: one.file, offset: 0, sizeBytes: 0, code: error.code })
    return false
  }
  return isWhole
}
