import type { Condition } from '@leastwise/contract'
import type { SecretSummary } from '@leastwise/secrets/catalogue/catalogue-queries.ts'

/** Tracks the current health conditions (problems) of a manager. Each change of the list causes one event. */
export interface HealthConditionTracker {
  /**
   * The current health conditions, the most severe kind first. The health of the log is the result of the last
   * `checkLog`.
   */
  readonly list: () => readonly Condition[]
  /** Returns the health conditions of one secret, without scanning all nodes. */
  readonly ofSecret: (secret: SecretSummary) => readonly Condition[]
  /** Queries the log, and returns whether the log answered in time. Never rejects. */
  readonly checkLog: () => Promise<boolean>
  /**
   * Emits an event for each change of the health conditions, even if no operator asks for the list. Runs until the
   * signal aborts.
   */
  readonly run: (signal: AbortSignal) => Promise<void>
}
