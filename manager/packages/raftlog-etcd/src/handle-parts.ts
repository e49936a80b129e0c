import type { LogView } from './log-view.ts'

/** What the methods of one open log share. */
export interface HandleParts {
  readonly view: LogView
  /** Aborts when the log closes, after its last append. */
  readonly closing: AbortSignal
  /** Throws if the log is closed. */
  readonly check: () => void
  /** Runs one change of snapshots or keys after the other. `close` waits for them. */
  readonly alone: <T>(task: () => Promise<T>) => Promise<T>
}
