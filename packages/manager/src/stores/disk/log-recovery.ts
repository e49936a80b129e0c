import { createNotifier, isError } from '@leastwise/base'
import { isDiskFullError } from '@leastwise/base/node'
import { asError, errorCodeOf } from '@leastwise/contract'
import type { WriteFailure } from '../../ports/engine.ts'
import { managerDiskFullError } from '../../state/log/log-store.ts'
import type { DiskLog } from './disk-log.ts'

/** Each opening reads the whole log. So a failed opening is followed by a pause that is this many times as long. */
const PAUSE_TO_OPENING_RATIO = 10
/** With these codes, another copy of the log is in use, or has replaced the files. Only an operator can choose. */
const FINAL_CODES: ReadonlySet<string | null> = new Set(['ANCHOR_CONFLICT', 'LOG_MISSING', 'ROLLED_BACK'])

const isFinal = (error: unknown): boolean =>
  isError(error) && (FINAL_CODES.has(errorCodeOf(error)) || isFinal(error.cause))

/** Makes a log on disk writable again after a failed write. */
export interface LogRecovery extends WriteFailure {
  /** Reports that the log takes no more writes. */
  readonly fail: (error: unknown) => void
  /** Tries to open a failed log again. Rejects with the failure if the log still takes no writes. */
  readonly recover: () => Promise<void>
  /** Prevents further attempts, and waits for the running one. */
  readonly stop: () => Promise<void>
}

/** Options of {@link createLogRecovery}. */
export interface LogRecoveryOptions {
  /** Missing for a log that cannot be opened again. */
  readonly disk: Pick<DiskLog, 'reopen' | 'testWrite'> | undefined
  /** Called after the log was opened again, and before the next write. */
  readonly resume: () => Promise<void>
  /** Called when a log that took writes has failed. */
  readonly onFailed: (error: Error) => void
}

export function createLogRecovery({ disk, resume, onFailed }: LogRecoveryOptions): LogRecovery {
  const changed = createNotifier()
  let failure: Error | null = null
  let attempt: Promise<void> | null = null
  let pausedUntil = 0
  let isStopped = false

  const set = (next: Error | null): void => {
    failure = next
    changed.notify()
  }
  const toFailure = (error: unknown): Error => (isDiskFullError(error) ? managerDiskFullError(error) : asError(error))
  const tryToRecover = async ({ testWrite, reopen }: NonNullable<typeof disk>): Promise<void> => {
    if (
      !(await testWrite().then(
        () => true,
        () => false,
      ))
    )
      return
    const began = performance.now()
    try {
      await reopen()
      await resume()
      set(null)
    } catch (error) {
      pausedUntil = performance.now() + (performance.now() - began) * PAUSE_TO_OPENING_RATIO
      set(toFailure(error))
    }
  }
  return {
    current: () => failure,
    changed,
    fail: (error) => {
      if (failure !== null) return
      const first = toFailure(error)
      set(first)
      onFailed(first)
    },
    recover: async () => {
      if (failure === null) return
      if (disk !== undefined && !isStopped && !isFinal(failure) && performance.now() >= pausedUntil)
        attempt ??= tryToRecover(disk).finally(() => {
          attempt = null
        })
      await attempt
      const left = failure as Error | null
      if (left !== null) throw left
    },
    stop: async () => {
      isStopped = true
      await attempt
    },
  }
}
