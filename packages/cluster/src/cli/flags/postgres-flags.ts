import { ClusterError } from '../../errors.ts'
import { postgresLog } from '../../manager/startup/replicas/postgres-log.ts'
import type { ReplicaLog } from '../../manager/startup/replicas/replica-log.ts'
import { secretLineAt } from '../../system/read-file.ts'
import { acceptedEpoch } from './anchor-flags.ts'
import type { Given } from './command.ts'

/**
 * The flags that cannot be combined with `--postgres`, because they name another manager or another place for the log.
 */
const OTHER_PLACES = ['anchor', 'engine', 'identity', 'manager', 'trust-root', 'trust-source']

/**
 * Reads a credential from the environment or from a file. Credentials are not taken from the command line, which every
 * user of the machine can read.
 */
function credential(name: string, given: Given): string {
  const [value = '', file = ''] = [process.env[name], process.env[`${name}_FILE`]]
  if ((value === '') === (file === ''))
    throw new ClusterError('USAGE', `--postgres needs either ${name} or ${name}_FILE in the environment`)
  return value === '' ? secretLineAt(file, `the file that ${name}_FILE names`, given.warnOfOpenFile) : value
}

/**
 * Returns the options of a replica for `--postgres`. Commas separate several unlock keys.
 *
 * @throws ClusterError `USAGE`
 */
export function postgresOptions(given: Given): { readonly log: ReplicaLog; readonly unlockKey: readonly string[] } {
  const other = OTHER_PLACES.find((flag) => given.options[flag] !== undefined)
  if (other !== undefined) throw new ClusterError('USAGE', `--postgres does not go with --${other}; give one of them`)
  const acceptRollback = acceptedEpoch(given)
  const connectionString = credential('LEASTWISE_POSTGRES_URL', given)
  return {
    log: postgresLog({ connectionString, ...(acceptRollback === null ? {} : { acceptRollback }) }),
    unlockKey: credential('LEASTWISE_UNLOCK_KEY', given).split(','),
  }
}
