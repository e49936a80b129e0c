/**
 * Erases removed secret values from the log, because older entries still contain these values. Each erasure writes the
 * whole state, so erasures have a time budget. One erasure covers all values that were removed earlier.
 */
export interface SecretEraser {
  /**
   * Erases the removed values now, regardless of the time budget for erasures.
   *
   * @throws ClusterError `ERASING_DELAYED` if the erasure fails.
   */
  readonly erase: () => Promise<void>
  /**
   * Erases now if a removed value is still in the log and the time budget allows it. Otherwise `run` erases the value
   * later.
   *
   * @throws ClusterError `ERASING_DELAYED`
   */
  readonly eraseSoon: () => Promise<void>
  /** Erases now if a removed value is still in the log. A failure is reported as an event. */
  readonly flush: () => Promise<void>
  /** Erases the values that `eraseSoon` has postponed, before the manager stops. A failure is reported as an event. */
  readonly close: () => Promise<void>
  /**
   * Erases removed values in the background, until the signal fires. This job handles the values whose erasure no
   * caller awaits, including values that were removed before this start.
   */
  readonly run: (signal: AbortSignal) => Promise<void>
}
