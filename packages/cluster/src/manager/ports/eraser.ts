/**
 * Removes from the log the values that the state has dropped. The log still has the entries that added them. Each
 * erasure writes the whole state, so erasures have a budget. One erasure covers all values that were dropped before it.
 */
export interface Eraser {
  /** Erases now, whatever the budget says. @throws ClusterError `ERASING_DELAYED` */
  readonly erase: () => Promise<void>
  /**
   * Erases now if a value waits and the budget allows it. Otherwise `run` erases it later.
   *
   * @throws ClusterError `ERASING_DELAYED`
   */
  readonly eraseSoon: () => Promise<void>
  /** Erases now if a value waits. A failure is announced. */
  readonly flush: () => Promise<void>
  /** Erases what `eraseSoon` has put off, before the manager ends. A failure is announced. */
  readonly close: () => Promise<void>
  /** Erases the values that no caller waits for, including those from before this start, until the signal fires. */
  readonly run: (signal: AbortSignal) => Promise<void>
}
