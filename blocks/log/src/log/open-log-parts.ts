import type { SerialQueue } from '@leastwise/base'
import type { CommitLoop } from '../files/commit-loop.ts'
import type { LogContext } from '../files/log-context.ts'
import type { Segments } from '../files/segments.ts'
import type { LogSnapshots } from './log-snapshots.ts'

/** What the methods that change an open log share. */
export interface OpenLogParts {
  readonly log: LogContext
  readonly segments: Segments
  readonly loop: CommitLoop
  readonly snapshots: LogSnapshots
  /** Runs one change of snapshots or keys after the other. */
  readonly maintain: SerialQueue
  /** Throws if the log is closed, or if a failure has stopped it. */
  readonly checkWritable: () => void
}
