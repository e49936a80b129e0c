import { type AnchorHead, isSameHead } from '@leastwise/raftlog/contract/anchor-head.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'

/**
 * Decides whether an anchor that stores the head `stored` must write the new `head`. No write is needed if both heads
 * are equal. All anchors use this rule.
 *
 * @throws {@link RaftLogError} `ANCHOR_CONFLICT` if another process has advanced the anchor since the head `after`,
 *   `LOG_FOREIGN` if the anchor belongs to another log.
 * @throws RangeError if `head` is not a valid successor of `after`.
 */
export function planAdvance(
  stored: AnchorHead | null,
  head: AnchorHead,
  after: AnchorHead | null,
): { readonly write: boolean } {
  checkFollows(head, after)
  if (stored !== null) checkOwner(stored, head)
  if (isSameHead(stored, head)) return { write: false }
  const known = after?.count ?? 0n
  if (stored === null || isSameHead(stored, after) || stored.count < known) return { write: true }
  throw new RaftLogError(
    'ANCHOR_CONFLICT',
    `the anchor holds head ${stored.count}, which this process did not write after ${known}; run one process on one copy of the log`,
  )
}

/**
 * Checks that a stored head has the cluster id and log id of `log`.
 *
 * @throws {@link RaftLogError} `LOG_FOREIGN` if the ids differ.
 */
export function checkOwner(stored: AnchorHead, log: { readonly clusterId: string; readonly logId: string }): void {
  if (stored.clusterId !== log.clusterId || stored.logId !== log.logId) {
    throw new RaftLogError('LOG_FOREIGN', 'the anchor belongs to another cluster or log; give the anchor of this log')
  }
}

function checkFollows(head: AnchorHead, after: AnchorHead | null): void {
  if (after === null) return
  if (head.clusterId !== after.clusterId || head.logId !== after.logId)
    throw new RangeError('the anchor heads belong to different logs')
  if (head.count <= after.count) throw new RangeError('the count of a head must go up')
  if (head.epoch !== after.epoch && head.epoch !== after.epoch + 1) {
    throw new RangeError('the epoch of a head must stay or go up by one')
  }
}
