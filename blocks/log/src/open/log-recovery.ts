// A log refuses all writes after one has failed, as on a full disk. This file opens it again, so that its process needs
// no restart.

import { asError, createNotifier, errorCodeOf, isError, type Notifier } from '@leastwise/base'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import { isDiskFullError } from '@leastwise/storage/directory/data-directory.ts'
import type { ReopenableLog } from './reopenable-log.ts'

/** Each opening reads the whole log. So a failed opening is followed by a pause that is this many times as long. */
const PAUSE_TO_OPENING_RATIO = 10
/** With these codes, another copy of the log is in use, or has replaced the files. Only an operator can choose. */
const FINAL_CODES: ReadonlySet<string | null> = new Set(['ANCHOR_CONFLICT', 'LOG_MISSING', 'ROLLED_BACK'])

/** Returns the pause after an opening that began at this time, and has just failed. */
const pauseAfter = (beganAt: number): number => (performance.now() - beganAt) * PAUSE_TO_OPENING_RATIO

const isFinal = (error: unknown): boolean =>
  isError(error) && (FINAL_CODES.has(errorCodeOf(error)) || isFinal(error.cause))

/**
 * Whether the log refuses writes. The append writes nothing, because its signal is aborted. But an append checks the
 * log before its signal, so a failed log rejects with `LOG_FAILED`.
 */
const hasLogStopped = async (log: SealedLog): Promise<boolean> =>
  errorCodeOf(await log.append([], { signal: AbortSignal.abort() }).catch((error: unknown) => error)) === 'LOG_FAILED'

/** Makes a log on disk writable again after a failed write. */
export interface LogRecovery {
  /** Returns the reason why the log takes no writes, or null. */
  readonly current: () => Error | null
  /** Notifies when the result of `current` changes. */
  readonly changed: Notifier
  /** Reports that the log takes no more writes. */
  readonly fail: (error: unknown) => void
  /** Tries to open a failed log again. Rejects with the failure if the log still takes no writes. */
  readonly recover: () => Promise<void>
  /** Runs a change of the log's keys, which can also make the log fail. */
  readonly changeKeys: (change: () => Promise<void>) => Promise<void>
  /**
   * Drops the entries before the snapshot. They are left over if a `close` or a crash has directly followed the
   * snapshot. Call it only after the snapshot was read. It never rejects.
   */
  readonly finishCompaction: () => Promise<void>
  /** Prevents further attempts, waits for the running one, and closes the log. */
  readonly close: () => Promise<void>
}

/** Options of {@link createLogRecovery}. */
export interface LogRecoveryOptions {
  readonly log: SealedLog
  /** Missing for a log that cannot be opened again. */
  readonly disk: Pick<ReopenableLog, 'reopen' | 'testWrite'> | undefined
  /** Called after the log was opened again, and before the next write. */
  readonly resume: () => Promise<void>
  /** Called when a log that took writes has failed. */
  readonly onFailed?: (error: Error) => void
  readonly diskFullError: (cause: unknown) => Error
}

/** Creates the {@link LogRecovery} of a manager or a journal. */
export function createLogRecovery({ log, disk, resume, onFailed, diskFullError }: LogRecoveryOptions): LogRecovery {
  const changed = createNotifier()
  let failure: Error | null = null
  /** The running attempt to open the log again. All callers of `recover` share it. */
  let attempt: Promise<void> | null = null
  let pausedUntil = 0
  let isClosing = false

  const setFailure = (next: Error | null): void => {
    failure = next
    changed.notify()
  }
  const toFailure = (error: unknown): Error => (isDiskFullError(error) ? diskFullError(error) : asError(error))
  const tryToRecover = async ({ testWrite, reopen }: NonNullable<typeof disk>): Promise<void> => {
    // An opening reads the whole log, so a small write first tests whether the disk works again.
    const isDiskWritable = await testWrite().then(
      () => true,
      () => false,
    )
    if (!isDiskWritable) return
    const beganAt = performance.now()
    try {
      await reopen()
      await resume()
      setFailure(null)
    } catch (error) {
      pausedUntil = performance.now() + pauseAfter(beganAt)
      setFailure(toFailure(error))
    }
  }
  const fail = (error: unknown): void => {
    if (failure !== null) return
    const first = toFailure(error)
    setFailure(first)
    onFailed?.(first)
  }
  const isAttemptDue = (): boolean => !isClosing && !isFinal(failure) && performance.now() >= pausedUntil
  const recover = async (): Promise<void> => {
    // A running attempt may have tested the disk while it was still full. So if it fails, this call may start another.
    if (attempt !== null) await attempt
    if (failure === null) return
    if (disk !== undefined && isAttemptDue())
      attempt ??= tryToRecover(disk).finally(() => {
        attempt = null
      })
    await attempt
    // The attempt may have cleared the failure, which the compiler cannot see.
    const lastingFailure = failure as Error | null
    if (lastingFailure !== null) throw lastingFailure
  }
  const runChange = async (change: () => Promise<void>): Promise<void> => {
    if (failure !== null) await recover()
    try {
      await change()
    } catch (error) {
      if (await hasLogStopped(log)) fail(error)
      throw error
    }
  }
  return {
    current: () => failure,
    changed,
    fail,
    recover,
    changeKeys: runChange,
    finishCompaction: async () => {
      const { snapshotAt, firstIndex } = log
      if (failure !== null || snapshotAt === null || firstIndex > snapshotAt.index) return
      await runChange(async () => await log.compact(snapshotAt.index)).catch(() => undefined)
    },
    close: async () => {
      isClosing = true
      // `recover` starts no attempt now. It waits for the running one, behind the writes that wait for it already.
      if (attempt !== null) await recover().catch(() => undefined)
      // A full disk has no room for the mark at the end of the log. No entry depends on it.
      await log.close().catch((error: unknown) => {
        if (!isDiskFullError(error)) throw error
      })
    },
  }
}
