import type { SecretSummary } from '@leastwise/secrets'
import type { Condition } from '../../contract/condition.ts'

/** The one list of conditions of a manager. Each change of the list is announced once. */
export interface ConditionBoard {
  /** The conditions now, the gravest kind first. For the log it has the result of the last `checkLog`. */
  readonly list: () => readonly Condition[]
  /** The part of the list that is about one secret, without a pass over all nodes. */
  readonly ofSecret: (secret: SecretSummary) => readonly Condition[]
  /** Asks the log, and says whether it has answered in time. Never rejects. */
  readonly checkLog: () => Promise<boolean>
  /** Announces changes although no operator looks, until the signal fires. */
  readonly run: (signal: AbortSignal) => Promise<void>
}
