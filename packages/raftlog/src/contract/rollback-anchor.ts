import type { AnchorHead } from './anchor-head.ts'

/** Options of a call to a rollback anchor or to its counter. */
export interface AnchorOptions {
  readonly signal?: AbortSignal
}

/**
 * Stores the latest position of a log, so that an older copy of the log is detected. It lives on another machine, on
 * another disk or in a chip. An attacker who can restore an older copy of the log's disk must not be able to reach it.
 * Each log needs its own anchor.
 *
 * - **A good log is never refused** after a crash of the machine, the anchor or the network.
 * - **Strict** is the default pace: an append succeeds after the anchor was updated. The rollback of any acknowledged
 *   write is detected.
 * - **Lazy** (`{ kind: 'lazy', frames, everyMs, clock }`) updates the anchor every `frames` commits. A rollback of the
 *   last `frames - 1` commits can go undetected.
 * - **If two copies of a log run,** the process that started first stops with `ANCHOR_CONFLICT`.
 * - **An anchor that does not answer** stops the log, as a failed write does. Use `quorumAnchor` to avoid that.
 *
 * Never create a log automatically because it is missing. An attacker who deletes the log and its anchor makes the
 * machine look new. Let the operator decide.
 */
export interface RollbackAnchor {
  /**
   * Returns the head that was stored last, or null if none was ever stored.
   *
   * @throws RaftLogError `ANCHOR_UNREACHABLE`, `ANCHOR_MALFORMED`, or `ROLLED_BACK` if the anchor itself was rolled
   *   back.
   */
  readonly read: (options?: AnchorOptions) => Promise<AnchorHead | null>
  /**
   * Stores a new `head`, and resolves when it is as durable as this anchor can make it. `after` is the last head that
   * the caller knows to be stored, or null. An anchor that has missed earlier updates accepts the new head.
   *
   * @throws RaftLogError `ANCHOR_CONFLICT` if the stored head is later than `after` and differs from `head`: another
   *   process writes this log, or a copy of it. `ANCHOR_UNREACHABLE` if it is unknown whether `head` was stored.
   */
  readonly advance: (head: AnchorHead, after: AnchorHead | null, options?: AnchorOptions) => Promise<void>
}
