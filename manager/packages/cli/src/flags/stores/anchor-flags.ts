import { ClusterError } from '@leastwise/contract'
import { type Anchoring, acceptRolledBackLog } from '@leastwise/log/anchor/anchoring.ts'
import { fileAnchor } from '@leastwise/log/anchor/node/file-anchor.ts'
import { type ParsedArguments, readStringOption } from '../command.ts'

/**
 * Returns the value of `--accept-rolled-back-log`, or null if the flag is not given. To accept a log that was rolled
 * back, the operator passes the epoch number from the manager's error message.
 *
 * @throws {@link ClusterError} `USAGE`
 */
export function readAcceptedRollbackEpoch(given: ParsedArguments): number | null {
  const accepted = readStringOption(given, 'accept-rolled-back-log')
  if (accepted === undefined) return null
  if (/^[1-9]\d{0,8}$/.test(accepted)) return Number(accepted)
  throw new ClusterError('USAGE', 'give --accept-rolled-back-log the epoch that the refusal names')
}

/**
 * Returns the rollback anchor, which records the log's position outside the log; null without `--anchor`.
 *
 * @throws {@link ClusterError} `USAGE`
 */
export function readRollbackAnchorFlags(given: ParsedArguments): Anchoring | null {
  const path = readStringOption(given, 'anchor')
  const accepted = readAcceptedRollbackEpoch(given)
  if (path === undefined) {
    // With etcd, `--accept-rolled-back-log` is valid without `--anchor`. In that case the parser of the etcd flags
    // reads `--accept-rolled-back-log`.
    if (accepted === null || readStringOption(given, 'engine') === 'etcd') return null
    throw new ClusterError('USAGE', '--accept-rolled-back-log goes with --anchor FILE')
  }
  if (readStringOption(given, 'engine') === 'etcd')
    throw new ClusterError(
      'USAGE',
      '--anchor is for a log in the data directory; with etcd each manager remembers the head',
    )
  const anchor = fileAnchor(path)
  return accepted === null ? { anchor } : { anchor, [acceptRolledBackLog]: accepted }
}
