import { RaftLogError } from '@leastwise/raftlog/errors.ts'

/**
 * Rethrows an error from opening a log. If the rollback anchor refused the log, the message also names the option that
 * accepts the log, and the risk of that option.
 */
export function rethrowWithRollbackHint(error: unknown): never {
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
