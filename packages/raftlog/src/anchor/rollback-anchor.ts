import type { AnchorHead } from './anchor-head.ts'

/** Options of what asks an anchor. */
export interface AnchorOptions {
  readonly signal?: AbortSignal
}

/**
 * Remembers how far a log had come: on another machine, on another disk or in a chip. An attacker who can restore an
 * older copy of the disk must not be able to reach it. One anchor serves one log.
 *
 * - **A good log is never refused** after a crash of the machine, the anchor or the network.
 * - **Strict** is the default: an append succeeds after the anchor was advanced. What was acknowledged cannot be taken
 *   back unnoticed.
 * - **Lazy** (`{ kind: 'lazy', frames, everyMs, clock }`) advances every so many commits. The last `frames - 1` can be
 *   taken back unnoticed.
 * - **Of two copies that run,** the older process stops with `ANCHOR_CONFLICT`.
 * - **An anchor that does not answer** stops the log, as a failed write does. Use a quorum to avoid that.
 *
 * Never create a log only because there is none. An attacker who deletes the log and its anchor makes the machine look
 * new. Let the operator decide.
 */
export interface RollbackAnchor {
  /**
   * The head that was kept last, or null if there never was one.
   *
   * @throws RaftLogError `ANCHOR_UNREACHABLE`, `ANCHOR_MALFORMED`, or `ROLLED_BACK` if the anchor itself was put back.
   */
  readonly read: (options?: AnchorOptions) => Promise<AnchorHead | null>
  /**
   * Keeps `head`; durable, as far as the anchor is, before it resolves. `after` is the head that the caller knows to be
   * kept, null if none. An anchor that missed some advances takes the new one; one that knows better refuses.
   *
   * @throws RaftLogError `ANCHOR_CONFLICT` if a head later than `after` is kept and it is not `head`: another process
   * writes this log, or a copy of it. `ANCHOR_UNREACHABLE` if it is unknown whether `head` was kept.
   */
  readonly advance: (head: AnchorHead, after: AnchorHead | null, options?: AnchorOptions) => Promise<void>
}
