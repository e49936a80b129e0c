import type { SecretSummary } from '@leastwise/secrets'
import type { Condition } from '../../contract/condition.ts'

/** Tracks the current conditions (problems) of a manager. Each change of the list causes one event. */
export interface ConditionBoard {
  /** The current conditions, the most severe kind first. The condition of the log comes from the last `checkLog`. */
  readonly list: () => readonly Condition[]
  /** Returns the conditions of one secret, without scanning all nodes. */
  readonly ofSecret: (secret: SecretSummary) => readonly Condition[]
  /** Queries the log, and returns whether it answered in time. Never rejects. */
  readonly checkLog: () => Promise<boolean>
  /** Announces changes, also when no operator asks for the list, until the signal fires. */
  readonly run: (signal: AbortSignal) => Promise<void>
}
