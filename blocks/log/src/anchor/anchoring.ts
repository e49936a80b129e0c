import { having, OBJECT, optional, type Rules } from '@leastwise/base'
import type { RollbackAnchor } from '@leastwise/raftlog/contract/rollback-anchor.ts'
import type { Clock } from '@leastwise/raftlog/ports.ts'

/**
 * The key of an option of `Anchoring` that opens a log although its rollback anchor refuses it. That is the case
 * if the log is older than the anchor's record, if it is a different copy, or if the anchor is empty.
 *
 * **Warning**: all writes that are missing in this copy are lost for good. An attacker may have chosen the copy:
 * evicted nodes may be members again, and used tokens may work again.
 *
 * The value of the option is the number of the next epoch, which the error message names. It works only once: after
 * that epoch has begun, the same value accepts no further rollback.
 */
export const acceptRolledBackLog: unique symbol = Symbol.for('leastwise.acceptRolledBackLog')

/**
 * How often the log updates its rollback anchor. In both modes, the anchor is also updated when the log is opened or
 * closed, when a segment is started, before segments are removed, and before and after each change of the key ring.
 */
export type AnchorPace =
  /** Updates the anchor before each append resolves. The rollback of any acknowledged write is detected. */
  | { readonly kind: 'strict' }
  /**
   * Updates the anchor after every `frames` group commits, and at the first group commit that comes at least `everyMs`
   * milliseconds after the last update. A rollback of fewer than `frames` group commits can go undetected. There is no
   * timer: in an idle log, the last writes stay unprotected until the log is closed.
   */
  | { readonly kind: 'lazy'; readonly frames: number; readonly everyMs: number; readonly clock: Clock }

/** The rollback protection of a log: its anchor, and how often the anchor is updated. */
export interface Anchoring {
  readonly anchor: RollbackAnchor
  /** How often the anchor is updated. Default: `{ kind: 'strict' }`, which updates it at each write. */
  readonly pace?: AnchorPace
  readonly [acceptRolledBackLog]?: number
}

export const ANCHORING: Rules<Anchoring> = {
  anchor: having('advance', 'a rollback anchor, such as fileAnchor gives'),
  pace: optional(OBJECT),
}

/**
 * Validates an {@link AnchorPace}.
 *
 * @throws RangeError if `frames` is not a whole number from 1, or `everyMs` is not above 0.
 */
export function checkPace(pace: AnchorPace): void {
  if (pace.kind === 'strict') return
  if (!(Number.isSafeInteger(pace.frames) && pace.frames >= 1))
    throw new RangeError('frames must be a whole number, at least 1')
  if (!(pace.everyMs > 0)) throw new RangeError('everyMs must be above 0')
}
