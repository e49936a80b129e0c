/** A piece of a task's output. */
export interface TaskOutput {
  readonly taskId: string
  readonly stream: 'stderr' | 'stdout'
  /**
   * The time of the output, in epoch milliseconds with microsecond precision. Later output of a task always has a later
   * time.
   */
  readonly at: number
  readonly data: Uint8Array
  /**
   * Absent if no output is missing. `some` means that the output just before this piece is no longer stored. `all`
   * means that the node no longer knows the task. A piece with `all` comes alone, and is not passed to the application.
   */
  readonly missed?: 'all' | 'some'
}

/** The part of a task's output that a reader requests. */
export interface OutputRange {
  /** The earliest time to include, in epoch milliseconds with microsecond precision. */
  readonly since: number
  /** Whether to continue with new output until the task has ended. */
  readonly follow: boolean
}

/** A manager's request to one node for the output of tasks. */
export interface LogSubscription extends OutputRange {
  readonly id: string
  readonly taskIds: readonly string[]
  /** True if the client that reads the output has stopped reading. */
  readonly close: boolean
}

/** One part of the output that a node sends for a subscription. */
export interface PublishedLogs {
  readonly subscriptionId: string
  readonly outputs: readonly TaskOutput[]
  /** True for the last part. */
  readonly close: boolean
}
