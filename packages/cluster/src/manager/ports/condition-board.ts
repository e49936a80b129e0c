import type { SecretSummary } from '@leastwise/secrets'
import type { Condition } from '../../contract/condition.ts'

/** The one list of conditions of a manager. Each change of the list is announced once. */
export interface ConditionBoard {
  /** The current conditions, the most severe kind first. The condition of the log comes from the last `checkLog`. */
  readonly list: () => readonly Condition[]
  /** The part of the list that is about one secret, without a pass over all nodes. */
  readonly ofSecret: (secret: SecretSummary) => readonly Condition[]
  /** Queries the log, and returns whether it answered in time. Never rejects. */
  readonly checkLog: () => Promise<boolean>
  /** Announces changes, also when no operator asks for the list, until the signal fires. */
  readonly run: (signal: AbortSignal) => Promise<void>
}
