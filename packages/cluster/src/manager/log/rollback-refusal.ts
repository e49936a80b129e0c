import { RaftLogError } from '@leastwise/raftlog'

/** Throws what opening a log has thrown; a refusal by the anchor with the option that accepts the log, and what that costs. */
export function throwWithWayOut(error: unknown): never {
  if (!(error instanceof RaftLogError && (error.code === 'ROLLED_BACK' || error.code === 'ANCHOR_EMPTY'))) throw error
  const { code, message, rollback } = error
  const [epoch, cost] =
    rollback === null
      ? [1, 'if this is an older copy, nobody notices']
      : [rollback.epoch + 1, 'what was written since is lost, evictions and locks included']
  throw new RaftLogError(code, `${message}: --accept-rolled-back-log ${epoch} does that (${cost})`, {
    cause: error,
    ...(rollback === null ? {} : { rollback }),
  })
}
