import {
  checkNotPolluted,
  copyArgument,
  formatHex,
  OBJECT,
  oneOf,
  optional,
  type Rules,
  readOptions,
  STRING,
} from '@leastwise/base'
import { parseFileName } from '@leastwise/log/files/file-names.ts'
import { FRAME_TYPE } from '@leastwise/log/files/frame.ts'
import { checkPlace, type LogContext, proveHeader } from '@leastwise/log/files/log-context.ts'
import { RaftLogError, type RaftLogErrorCode } from '@leastwise/raftlog/errors.ts'
import {
  type DecodedHeader,
  decodeHeader,
  FILE_KIND,
  MAX_HEADER_BYTES,
  versionOf,
} from '@leastwise/raftlog/format/file-header.ts'
import { decodeKeyring } from '@leastwise/raftlog/keys/keyring.ts'
import { FILES, KEYS, SIGNAL, SUITE } from '@leastwise/raftlog/port-rules.ts'
import type { CipherSuite, KeyStore, LogFiles } from '@leastwise/raftlog/ports.ts'
import { type FileStep, surveyFile } from './file-survey.ts'
import type { SurveyedFile } from './frame-survey.ts'
import { isSalvageName } from './salvage-name.ts'
import { openForReading, type ToolIdentity, type ToolKeys } from './tool-parts.ts'

/**
 * The kind of a file in a log's directory, according to its name and header. A `restart` is the first segment after an
 * installed snapshot. A `salvage` file holds entries that a repair has recovered.
 */
export type InspectedKind = 'segment' | 'restart' | 'snapshot' | 'salvage' | 'temporary' | 'unknown'

/** One item that {@link inspectLog} yields. Each `file` item is followed by the items for its content, in order. */
export type Inspected =
  | {
      readonly type: 'keyring'
      readonly wrapperId: string
      readonly keys: readonly {
        readonly id: string
        readonly role: 'current' | 'pending'
        readonly wrappedBytes: number
      }[]
    }
  | {
      readonly type: 'file'
      readonly file: string
      readonly kind: InspectedKind
      readonly sizeBytes: number
      /** The header of the file, or null if it has none that can be decoded. */
      readonly header: InspectedHeader | null
      /** Whether the header and frames are authenticated with the key. If not, the file's items may be forged. */
      readonly isProven: boolean
    }
  | {
      readonly type: 'frame'
      readonly file: string
      readonly offset: number
      readonly sizeBytes: number
      readonly holds: 'entries' | 'state' | 'end' | 'chunk' | 'other'
      readonly index: bigint
      readonly term: bigint
      /** The number of entries in the frame. In a snapshot, the number of the chunk. */
      readonly count: number
    }
  | {
      readonly type: 'entry'
      readonly file: string
      readonly index: bigint
      readonly term: bigint
      readonly sizeBytes: number
      /** The data of the entry. Null unless the option `content` is `shown`. */
      readonly content: Uint8Array | null
    }
  | {
      readonly type: 'state'
      readonly file: string
      readonly term: bigint
      readonly vote: string | null
      readonly commit: bigint
    }
  /**
   * Harmless bytes after the last frame: a write that a crash has interrupted (`torn`), preallocated `zeros`, or the
   * `earlier` content of a reused file.
   */
  | {
      readonly type: 'tail'
      readonly file: string
      readonly offset: number
      readonly sizeBytes: number
      readonly holds: 'torn' | 'zeros' | 'earlier'
    }
  | {
      readonly type: 'damage'
      /** The name of the damaged file, or null if the key ring is damaged. */
      readonly file: string | null
      readonly offset: number
      readonly sizeBytes: number
      readonly code: RaftLogErrorCode
    }

/** The fields of a log file's header that {@link inspectLog} reports. They can be read without the key. */
export interface InspectedHeader {
  /** The format version of the file. Versions 1 and 2 are no longer written. Versions 2 and 4 are for reused files. */
  readonly version: 1 | 2 | 3 | 4
  readonly sequence: bigint
  readonly index: bigint
  readonly term: bigint
  readonly keyId: string
  readonly clusterId: string
  readonly logId: string
}

/** Options of {@link inspectLog}. */
export interface InspectParts extends ToolIdentity {
  readonly files: LogFiles
  readonly suite: CipherSuite
  /** The store of the key ring, whose wrapper id and key ids are then listed. A missing ring is reported as damage. */
  readonly ring?: Pick<KeyStore, 'load'>
  /**
   * The keys with which the files are decrypted and authenticated. Without them, only the unauthenticated headers and
   * damage to the structure are reported.
   */
  readonly keys?: ToolKeys
  /** Whether the items include the data of entries, which may be secret. Default: `redacted`. */
  readonly content?: 'redacted' | 'shown'
  readonly signal?: AbortSignal
}

const INSPECT_PARTS: Rules<InspectParts> = {
  clusterId: optional(STRING),
  logId: optional(STRING),
  files: FILES,
  suite: SUITE,
  ring: optional(KEYS),
  keys: optional(OBJECT),
  content: optional(oneOf('redacted', 'shown')),
  signal: SIGNAL,
}

/**
 * Lists the files, frames and entries in a log's directory. It changes nothing and takes no lock, so it may see
 * unfinished writes if the log is in use. It holds only one frame (16 MiB) and the list of file names in memory.
 *
 * @returns An iterator over the items. Damage is reported as an item, and never thrown.
 * @throws {@link RaftLogError} `LOG_MISSING`, `DIRECTORY_UNSAFE`, or with keys `KEYS_LOCKED`, `KEYS_WRONG`,
 *   `KEYS_MALFORMED`.
 */
export function inspectLog(parts: InspectParts): AsyncGenerator<Inspected, void, void> {
  return inspectAll(readOptions('inspectLog', copyArgument(parts), INSPECT_PARTS))
}

async function* inspectAll(parts: InspectParts): AsyncGenerator<Inspected, void, void> {
  checkNotPolluted('content')
  const { files, signal } = parts
  if (!(await files.enter({ create: false }))) {
    throw new RaftLogError('LOG_MISSING', 'the log directory does not exist; check its path')
  }
  const ring = parts.ring ?? parts.keys?.store
  if (ring !== undefined) yield* inspectRing(ring, parts.keys === undefined)
  const log = parts.keys === undefined ? null : await openForReading(parts, parts.keys, parts)
  try {
    const names = [...(await files.list())].sort()
    const last = names.findLast((name) => parseFileName(name)?.kind === 'segment')
    for (const name of names) {
      signal?.throwIfAborted()
      yield* inspectFile(parts, log, { name, mayBeTorn: name === last })
    }
  } finally {
    log?.keys.close()
  }
}

/**
 * Yields the item for the key ring, or a damage item.
 *
 * @param isBlind - True if no keys are given. A missing ring is then reported as damage. With keys, opening the ring
 *   throws later.
 */
async function* inspectRing({ load }: Pick<KeyStore, 'load'>, isBlind: boolean): AsyncGenerator<Inspected, void, void> {
  try {
    const bytes = await load()
    if (bytes === null) {
      if (isBlind) yield { type: 'damage', file: null, offset: 0, sizeBytes: 0, code: 'LOG_MISSING' }
      return
    }
    const { wrapperId, current, pending } = decodeKeyring(bytes)
    const keys = [
      { role: 'current' as const, key: current },
      ...(pending === null ? [] : [{ role: 'pending' as const, key: pending }]),
    ]
    yield {
      type: 'keyring',
      wrapperId,
      keys: keys.map(({ role, key }) => ({ id: formatHex(key.id), role, wrappedBytes: key.wrapped.length })),
    }
  } catch (error) {
    if (!(error instanceof RaftLogError)) throw error
    yield { type: 'damage', file: null, offset: 0, sizeBytes: 0, code: error.code }
  }
}

const kindOf = (name: string, header: DecodedHeader | null): InspectedKind => {
  if (isSalvageName(name)) return 'salvage'
  const parsed = parseFileName(name)
  if (parsed === null) return 'unknown'
  if (parsed.kind === 'segment' && header?.kind === FILE_KIND.restart) return 'restart'
  return parsed.kind
}

async function* inspectFile(
  { files, suite, content, signal }: InspectParts,
  log: LogContext | null,
  { name, mayBeTorn }: { readonly name: string; readonly mayBeTorn: boolean },
): AsyncGenerator<Inspected, void, void> {
  const isOurs = kindOf(name, null) !== 'unknown'
  const problem = (error: unknown): Inspected => {
    if (!(error instanceof RaftLogError)) throw error
    return { type: 'damage', file: name, offset: 0, sizeBytes: 0, code: error.code }
  }
  let file: Omit<SurveyedFile, 'header'> & { readonly header: DecodedHeader | null }
  let refusal: Inspected | null = null
  try {
    const handle = await files.open(name)
    if (handle === null) return
    file = { name, handle, header: null, frames: null }
  } catch (error) {
    // A file that does not belong to the log may be unreadable. That is not damage.
    yield { type: 'file', file: name, kind: kindOf(name, null), sizeBytes: 0, header: null, isProven: false }
    if (isOurs) yield problem(error)
    return
  }
  try {
    if (isOurs) {
      try {
        const header = decodeHeader(await file.handle.read(0, MAX_HEADER_BYTES), name, suite)
        const named = parseFileName(name)
        if (named !== null && named.kind !== 'temporary') checkPlace(name, header, named)
        file = { ...file, header }
        if (log !== null) file = { ...file, ...(await proveHeader(log, file.handle, name)) }
      } catch (error) {
        refusal = problem(error)
      }
    }
    const { handle, header, frames } = file
    const kind = kindOf(name, header)
    const isProven = frames !== null
    yield { type: 'file', file: name, kind, sizeBytes: handle.sizeBytes, header: describe(header), isProven }
    if (refusal !== null) {
      yield refusal
      // With the key, skip the frames of a file whose header is not authentic. They cannot be trusted.
      if (log !== null) return
    }
    // A temporary file was never finished, so it can end in the middle of a frame.
    const torn = mayBeTorn || kind === 'temporary'
    if (header === null) return
    for await (const step of surveyFile({ name, handle, header, frames }, { suite, mayBeTorn: torn, signal })) {
      yield* inspectStep(name, step, content === 'shown')
    }
  } catch (error) {
    yield problem(error)
  } finally {
    await file.handle.close()
  }
}

const describe = (header: DecodedHeader | null): InspectedHeader | null =>
  header === null
    ? null
    : {
        version: versionOf(header),
        sequence: header.sequence,
        index: header.index,
        term: header.term,
        keyId: formatHex(header.keyId),
        clusterId: header.clusterId,
        logId: header.logId,
      }

const HOLDS: Readonly<Record<number, 'entries' | 'state' | 'end' | 'chunk'>> = {
  [FRAME_TYPE.entries]: 'entries',
  [FRAME_TYPE.state]: 'state',
  [FRAME_TYPE.end]: 'end',
  [FRAME_TYPE.chunk]: 'chunk',
  [FRAME_TYPE.lastChunk]: 'chunk',
}

function* inspectStep(file: string, step: FileStep, isShown: boolean): Generator<Inspected, void, void> {
  const { offset, lengthBytes: sizeBytes } = step
  if (step.kind === 'tail') {
    yield { type: 'tail', file, offset, sizeBytes, holds: step.holds }
    return
  }
  if (step.kind === 'damage') {
    yield { type: 'damage', file, offset, sizeBytes, code: step.code }
    return
  }
  const { type, index, term, count } = step.head
  yield { type: 'frame', file, offset, sizeBytes, holds: HOLDS[type] ?? 'other', index, term, count }
  for (const { data, ...at } of step.entries ?? []) {
    yield { type: 'entry', file, ...at, sizeBytes: data.length, content: isShown ? data : null }
  }
  if (step.state !== null) yield { type: 'state', file, ...step.state }
}
