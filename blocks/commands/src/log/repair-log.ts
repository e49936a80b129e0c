import { copyArgument, type Rules, readOptions } from '@leastwise/base'
import { LOST_AND_FOUND } from '@leastwise/log/files/file-names.ts'
import type { LogContext } from '@leastwise/log/files/log-context.ts'
import { checkRestored } from '@leastwise/log/files/restore-mark.ts'
import { SEGMENT_BYTES } from '@leastwise/log/log/file-log.ts'
import type { Position } from '@leastwise/raftlog/entry.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { HardState } from '@leastwise/raftlog/format/hard-state.ts'
import { FILES } from '@leastwise/raftlog/port-rules.ts'
import type { LogFiles } from '@leastwise/raftlog/ports.ts'
import { planRepair, type RepairPlan } from './repair-plan.ts'
import { surveyForRepair } from './repair-survey.ts'
import { type Salvaged, writeRepaired, writeSalvage } from './repair-write.ts'
import { enterLog, lockForReading, openForReading } from './tool-parts.ts'
import { type Finding, MAX_FINDINGS, VERIFY_PARTS, type VerifyParts, verifyLog } from './verify-log.ts'

/**
 * Options of {@link repairLog}. The damaged log is not changed. The result is encrypted with the same data key, so it
 * uses the same key ring.
 */
export interface RepairParts extends VerifyParts {
  /** The directory for the repaired log. It must be empty or not exist. Do not use it before the repair is done. */
  readonly target: LogFiles
  /**
   * The directory for intact entries that come after a gap. It must be empty or not exist, and differ from `target`.
   */
  readonly salvage: LogFiles
}

const REPAIR_PARTS: Rules<RepairParts> = {
  ...VERIFY_PARTS,
  target: FILES,
  salvage: FILES,
}

/** The result of {@link repairLog}: which entries were recovered, and which are lost. */
export interface RepairReport {
  readonly clusterId: string
  readonly logId: string
  /**
   * The range of the repaired log. Null if neither a snapshot nor entry 1 could be recovered; the target is then empty.
   */
  readonly log: {
    readonly firstIndex: bigint
    readonly lastIndex: bigint
    readonly snapshotAt: Position | null
    /** The newest hard state that was found. Its commit index is limited to `lastIndex`. */
    readonly state: HardState | null
  } | null
  /** The files with intact entries that could not be verified as a continuation of the repaired log. */
  readonly salvaged: readonly Salvaged[]
  /**
   * The index ranges that are neither in the repaired log nor salvaged. If `to` is null, an unknown number of entries
   * is lost, possibly none.
   */
  readonly lost: readonly { readonly from: bigint; readonly to: bigint | null }[]
  /**
   * From this index on, the repaired log may hold outdated entries that a lost segment had replaced. The log then shows
   * an earlier state. Null if that is impossible.
   */
  readonly possiblyReplacedFrom: bigint | null
  /** The damaged locations. Their data was dropped, unless it could be repaired. */
  readonly dropped: readonly Finding[]
  /** The number of further damaged locations. `dropped` lists at most 1,000. */
  readonly unlisted: number
}

/**
 * Repairs a damaged log, and writes the result to another directory.
 *
 * The repaired log begins at the newest intact snapshot, or at entry 1. It ends before the first entry that cannot be
 * verified, so it has no gap. Every frame is authenticated at its position, and the result is verified before the call
 * resolves.
 *
 * **A repaired log may lack acknowledged writes.** A Raft node that continues with it can violate Raft's guarantees.
 * Remove the node from its cluster and let it join again, unless it is the only node.
 *
 * - **Repaired:** a file header or frame header with one wrong byte; a frame of which only the tag is damaged, if the
 *   next frame confirms the correct tag; files whose names were swapped.
 * - **Salvaged:** intact entries after a gap. They go into encrypted files named `FIRST-LAST.salvage`, which no log
 *   opens. Read them with `inspectLog` before you change the data key.
 * - **Lost:** the entries of a frame whose body is damaged; a segment whose header has more than one wrong byte.
 * - **Never restored:** entries that a later segment has replaced.
 *
 * The newest hard state of a Raft node is kept. A repair needs memory for two copies of the snapshot (at most 1 GiB
 * each), and for two frames of 16 MiB.
 *
 * @returns The report. It lists lost entries (`lost`), damaged locations (`dropped`), and the index from which entries
 *   may be outdated (`possiblyReplacedFrom`).
 * @throws {@link RaftLogError} `LOG_MISSING` if nothing can be authenticated, `LOG_BUSY` if a process has the log open,
 *   `LOG_EXISTS` if the target or the salvage directory is not empty, `RESTORE_UNFINISHED` if the log is partly
 *   restored, `KEYS_LOCKED`, `KEYS_WRONG`, `KEYS_MALFORMED`, `DISK_FULL`, `DIRECTORY_UNSAFE`, `DIRECTORY_UNWRITABLE`,
 *   `LOG_FAILED` if a disk fails or the log changes during the repair.
 */
export async function repairLog(parts: RepairParts): Promise<RepairReport> {
  const copied = readOptions('repairLog', copyArgument(parts), REPAIR_PARTS)
  await enterLog(copied.files)
  for (const files of [copied.target, copied.salvage]) await checkEmpty(files)
  const unlock = await lockForReading(copied.files, copied.lock)
  try {
    // Refuse an unfinished restore. A repair could neither salvage the entries that were never written, nor report them
    // as lost.
    checkRestored(await copied.files.list())
    const log = await openForReading(copied, copied.keys, copied)
    try {
      return await repair(copied, log)
    } finally {
      log.keys.close()
    }
  } finally {
    await unlock?.()
  }
}

async function checkEmpty(files: LogFiles): Promise<void> {
  if (!(await files.enter({ create: false }))) return
  if ((await files.list()).every((name) => name === LOST_AND_FOUND)) return
  throw new RaftLogError('LOG_EXISTS', 'directory for the result is not empty; give a new one')
}

async function repair(parts: RepairParts, log: LogContext): Promise<RepairReport> {
  const { target, salvage, signal } = parts
  const dropped: Finding[] = []
  let unlisted = 0
  const lost = (part: Omit<Finding, 'kind'>): void => {
    if (dropped.length < MAX_FINDINGS) dropped.push({ kind: 'damage', ...part })
    else unlisted += 1
  }
  const survey = await surveyForRepair(log, { lost, signal })
  const plan = planRepair(survey)
  if (plan.log === null && plan.salvage.length === 0) {
    throw new RaftLogError(
      'LOG_MISSING',
      'nothing in the directory can be authenticated with these keys; restore a backup',
    )
  }

  const salvaged: Salvaged[] = []
  if (plan.salvage.length > 0) await salvage.enter({ create: true })
  for (const [at, stretch] of plan.salvage.entries()) {
    salvaged.push(await writeSalvage(log, salvage, stretch, { number: at + 1, signal }))
  }
  const { clusterId, logId } = log
  const kept = plan.log === null ? null : await writeAndVerify({ ...parts, clusterId, logId }, log, plan.log)
  if (kept !== null) await target.syncDirectory()
  return {
    clusterId,
    logId,
    log: kept,
    salvaged,
    lost: plan.lost,
    possiblyReplacedFrom: plan.possiblyReplacedFrom,
    dropped,
    unlisted,
  }
}

async function writeAndVerify(
  parts: RepairParts,
  log: LogContext,
  plan: NonNullable<RepairPlan['log']>,
): Promise<NonNullable<RepairReport['log']>> {
  const { target, salvage: _salvage, ...verifyParts } = parts
  const { signal } = parts
  await target.enter({ create: true })
  await writeRepaired(log, target, plan, { segmentBytes: SEGMENT_BYTES, signal })
  const { verdict, firstIndex, lastIndex, snapshotAt, state } = await verifyLog({
    ...verifyParts,
    files: target,
    lock: 'none',
  })
  if (verdict !== 'whole' || firstIndex !== plan.before.index + 1n || lastIndex !== plan.lastIndex) {
    throw new RaftLogError(
      'LOG_FAILED',
      'repaired log does not verify; check the disk and repeat into another directory',
    )
  }
  return { firstIndex, lastIndex, snapshotAt, state }
}
