import { copyArgument, OBJECT, oneOf, optional, type Rules, readOptions, STRING } from '@leastwise/base'
import { scanDirectory } from '@leastwise/log/files/directory-scan.ts'
import type { LogContext } from '@leastwise/log/files/log-context.ts'
import { replay } from '@leastwise/log/files/replay.ts'
import { checkRestored } from '@leastwise/log/files/restore-mark.ts'
import type { Position } from '@leastwise/raftlog/entry.ts'
import { RaftLogError, type RaftLogErrorCode } from '@leastwise/raftlog/errors.ts'
import type { HardState } from '@leastwise/raftlog/format/hard-state.ts'
import { FILES, SIGNAL, SUITE } from '@leastwise/raftlog/port-rules.ts'
import type { CipherSuite, LogFiles } from '@leastwise/raftlog/ports.ts'
import { type Inspected, inspectLog } from './inspect-log.ts'
import { enterLog, lockForReading, openForReading, type ToolIdentity, type ToolKeys } from './tool-parts.ts'

/** The maximum number of findings that a report of {@link verifyLog} or `repairLog` lists. The rest are counted. */
// Limit: findings in a report on damage. Beyond it: `unlisted` counts the others.
export const MAX_FINDINGS = 1000

/** A problem that was found in a log's directory, with its location if it has one. */
export interface Finding {
  /**
   * - `damage`: the data fails verification, so the log is damaged.
   * - `torn`: a crash has interrupted the last write. Opening the log truncates it.
   * - `leftover`: an obsolete file. Opening the log removes it.
   * - `foreign`: a file that does not belong to the log.
   */
  readonly kind: 'damage' | 'torn' | 'leftover' | 'foreign'
  readonly file: string | null
  readonly offset: number | null
  readonly sizeBytes: number | null
  readonly code: RaftLogErrorCode | null
}

/** The result of {@link verifyLog}. */
export interface Verification {
  /**
   * - `whole`: the log is intact.
   * - `torn`: a crash has interrupted the last write. The log opens, and truncates that write.
   * - `damaged`: opening or reading the log would fail.
   */
  readonly verdict: 'whole' | 'torn' | 'damaged'
  readonly clusterId: string
  readonly logId: string
  readonly files: number
  readonly frames: number
  /**
   * The number of entries that were read and authenticated. Unless the verdict is `damaged`, these are all entries from
   * `firstIndex` to `lastIndex`.
   */
  readonly entries: bigint
  readonly firstIndex: bigint | null
  readonly lastIndex: bigint | null
  readonly snapshotAt: Position | null
  readonly state: HardState | null
  readonly findings: readonly Finding[]
  /** The number of further findings. `findings` lists at most 1,000. */
  readonly unlisted: number
}

/** Options of {@link verifyLog}. */
export interface VerifyParts extends ToolIdentity {
  readonly files: LogFiles
  readonly suite: CipherSuite
  readonly keys: ToolKeys
  /**
   * Whether to lock the log's directory. Default: `taken`. Use `none` for read-only media, and only if nothing else
   * uses the log.
   */
  readonly lock?: 'taken' | 'none'
  readonly signal?: AbortSignal
}

export const VERIFY_PARTS: Rules<VerifyParts> = {
  clusterId: optional(STRING),
  logId: optional(STRING),
  files: FILES,
  suite: SUITE,
  keys: OBJECT,
  lock: optional(oneOf('taken', 'none')),
  signal: SIGNAL,
}

/**
 * Verifies a whole log without changing it. It checks every byte of every file, and then runs the same checks as
 * opening and reading the log. It holds only one frame, the list of file names, and up to 1,000 findings in memory.
 *
 * The verdicts:
 *
 * - **`whole`:** every frame is authentic and at its position. This does not detect a rollback: an older copy of the
 *   log is `whole` too.
 * - **`torn`:** the log opens, and loses a last write that a crash interrupted. It needs no repair.
 * - **`damaged`:** opening or reading the log would fail.
 *
 * @returns The report. Damage is reported as a finding, and never thrown. So is an unfinished restore
 *   (`RESTORE_UNFINISHED`).
 * @throws {@link RaftLogError} `LOG_MISSING`, `LOG_BUSY` if a process has the log open, `KEYS_LOCKED`, `KEYS_WRONG`,
 *   `KEYS_MALFORMED`, `DIRECTORY_UNSAFE`, `DIRECTORY_UNWRITABLE`.
 */
export async function verifyLog(parts: VerifyParts): Promise<Verification> {
  const copied = readOptions('verifyLog', copyArgument(parts), VERIFY_PARTS)
  await enterLog(copied.files)
  const unlock = await lockForReading(copied.files, copied.lock)
  try {
    const log = await openForReading(copied, copied.keys, copied)
    try {
      return await verify(copied, log)
    } finally {
      log.keys.close()
    }
  } finally {
    await unlock?.()
  }
}

/** Collects findings. It ignores a second finding of the same kind at the same position. */
function collector() {
  const findings: Finding[] = []
  const places = new Set<string>()
  let unlisted = 0
  const add = (finding: Finding): void => {
    if (findings.length >= MAX_FINDINGS) {
      unlisted += 1
      return
    }
    const key = `${finding.kind} ${finding.file ?? ''} ${finding.offset ?? ''}`
    if (places.has(key)) return
    places.add(key)
    findings.push(finding)
  }
  return { findings, add, unlisted: () => unlisted }
}

async function verify(parts: VerifyParts, log: LogContext): Promise<Verification> {
  const { add, findings, unlisted } = collector()
  const { clusterId, logId } = log
  let files = 0
  let frames = 0
  const note = (seen: Inspected): void => {
    if (seen.type === 'frame') frames += 1
    if (seen.type === 'file') {
      if (seen.kind === 'unknown' && !isLock(seen.file)) add(found('foreign', seen.file))
      else if (['segment', 'restart', 'snapshot'].includes(seen.kind)) files += 1
    }
    if (seen.type === 'damage' && !isTemporary(seen.file)) {
      const { file, offset, sizeBytes, code } = seen
      add({ kind: 'damage', file, offset, sizeBytes, code })
    }
  }
  const { lock: _lock, ...inspectParts } = parts
  for await (const seen of inspectLog({ ...inspectParts, clusterId, logId })) note(seen)
  const opened = await open(log, parts.signal, (finding) => {
    add(finding)
  })
  // Damage does not count in a file that opening cleans up: an obsolete file, or a segment with a torn last frame.
  const removed = new Set(findings.filter(({ kind }) => kind === 'leftover' || kind === 'torn').map(({ file }) => file))
  const isDamaged = findings.some(({ kind, file }) => kind === 'damage' && !(opened !== null && removed.has(file)))
  const isTorn = findings.some(({ kind }) => kind === 'torn')
  return {
    verdict: isDamaged || opened === null ? 'damaged' : isTorn ? 'torn' : 'whole',
    clusterId,
    logId,
    files,
    frames,
    ...(opened ?? { entries: 0n, firstIndex: null, lastIndex: null, snapshotAt: null, state: null }),
    findings,
    unlisted: unlisted(),
  }
}

const isLock = (name: string): boolean => name === 'LOCK' || name.startsWith('LOCK.')
const isTemporary = (name: string | null): boolean => name?.endsWith('.tmp') === true

const found = (kind: Finding['kind'], file: string): Finding => ({
  kind,
  file,
  offset: null,
  sizeBytes: null,
  code: null,
})

const nothing = (): Promise<void> => Promise.resolve()

/** Wraps a log's directory so that nothing changes it. Truncations and removals are only reported to `onChange`. */
const readOnlyFiles = (
  files: LogFiles,
  onChange: (change: { readonly kind: 'remove' | 'truncate'; readonly file: string }) => void,
): LogFiles => ({
  enter: async () => await files.enter({ create: false }),
  lock: files.lock,
  list: files.list,
  open: files.open,
  create: () => Promise.reject(new TypeError('a read-only tool cannot create a file')),
  rename: () => Promise.reject(new TypeError('a read-only tool cannot rename a file')),
  truncate: (file) => {
    onChange({ kind: 'truncate', file })
    return nothing()
  },
  remove: (file) => {
    onChange({ kind: 'remove', file })
    return nothing()
  },
  syncDirectory: nothing,
})

/** Opens the log read-only and reads all entries. If that fails, it adds a finding and returns null. */
async function open(
  log: LogContext,
  signal: AbortSignal | undefined,
  add: (finding: Finding) => void,
): Promise<Pick<Verification, 'entries' | 'firstIndex' | 'lastIndex' | 'snapshotAt' | 'state'> | null> {
  const files = readOnlyFiles(log.files, ({ kind, file }) => {
    if (kind === 'remove') add(found('leftover', file))
  })
  try {
    checkRestored(await log.files.list())
    const { segments, terms, snapshot, state, repair } = await scanDirectory({ ...log, files })
    if (repair !== null) add({ ...found('torn', repair.file), sizeBytes: repair.droppedBytes })
    const lastIndex = terms.last().index
    const firstIndex = segments.reduce(
      (least, { header }) => (header.index < least ? header.index : least),
      lastIndex + 1n,
    )
    let entries = 0n
    for await (const batch of replay(log, segments, { from: firstIndex, to: lastIndex, signal })) {
      entries += BigInt(batch.length)
    }
    const snapshotAt = snapshot === null ? null : { index: snapshot.index, term: snapshot.term }
    return { entries, firstIndex, lastIndex, snapshotAt, state }
  } catch (error) {
    if (!(error instanceof RaftLogError)) throw error
    add({
      kind: 'damage',
      file: error.place?.file ?? null,
      offset: error.place?.offset ?? null,
      sizeBytes: null,
      code: error.code,
    })
    return null
  }
}
