import { ClusterError } from '../../errors.ts'
import { postgresLog } from '../../manager/startup/replicas/postgres-log.ts'
import type { ReplicaLog } from '../../manager/startup/replicas/replica-log.ts'
import { readSecretLine } from '../../system/read-file.ts'
import { readAcceptedRollbackEpoch } from './anchor-flags.ts'
import type { ParsedArguments } from './command.ts'

/**
 * The flags that cannot be combined with `--postgres`, because they name another manager or another place for the log.
 */
const FLAGS_CONFLICTING_WITH_POSTGRES = ['anchor', 'engine', 'identity', 'manager', 'trust-root', 'trust-source']

/**
 * Reads a credential from the environment or from a file. Credentials are not taken from the command line, which every
 * user of the machine can read.
 */
function readCredentialFromEnvironment(name: string, given: ParsedArguments): string {
  const [value = '', file = ''] = [process.env[name], process.env[`${name}_FILE`]]
  if ((value === '') === (file === ''))
    throw new ClusterError('USAGE', `--postgres needs either ${name} or ${name}_FILE in the environment`)
  return value === '' ? readSecretLine(file, `the file that ${name}_FILE names`, given.warnOfOpenFile) : value
}

/**
 * Returns the options of a manager replica for `--postgres`. `LEASTWISE_UNLOCK_KEY` may hold several unlock keys,
 * separated by commas.
 *
 * @throws ClusterError `USAGE`
 */
export function readPostgresFlags(given: ParsedArguments): {
  readonly log: ReplicaLog
  readonly unlockKey: readonly string[]
} {
  const other = FLAGS_CONFLICTING_WITH_POSTGRES.find((flag) => given.options[flag] !== undefined)
  if (other !== undefined) throw new ClusterError('USAGE', `--postgres does not go with --${other}; give one of them`)
  const acceptRollback = readAcceptedRollbackEpoch(given)
  const connectionString = readCredentialFromEnvironment('LEASTWISE_POSTGRES_URL', given)
  return {
    log: postgresLog({ connectionString, ...(acceptRollback === null ? {} : { acceptRollback }) }),
    unlockKey: readCredentialFromEnvironment('LEASTWISE_UNLOCK_KEY', given).split(','),
  }
}
