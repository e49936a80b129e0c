import type { Warning } from './health.ts'

export interface BackupAnswer {
  readonly file: string
  /** The index of the last log entry in the backup. */
  readonly entries: number
  /** The digest of the backup, in hexadecimal. */
  readonly digest: string
}

/** The answer of an operation that may replace a manager's pinned key (a key that renewals keep). */
export interface UnpinningAnswer {
  /** Present if the operation has replaced the pinned key. */
  readonly unpinned?: true
}

export interface AutolockAnswer extends UnpinningAnswer {
  readonly autolock: boolean
  /** Present if the operation has created an unlock key. */
  readonly unlockKey?: string
  /**
   * The code of the error that interrupted the replacement of the manager's former keys. The manager retries the
   * replacement.
   */
  readonly oldKeyStays?: string
  /** Present if keys that were stored before the lock are still in use. `status` repeats these warnings. */
  readonly warnings?: readonly Warning[]
}
