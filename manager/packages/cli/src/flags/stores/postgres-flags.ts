import { statSync } from 'node:fs'
import { ClusterError } from '@leastwise/contract'
import { readLimitedFile, readSecretLine } from '@leastwise/contract/read-file'
import { isSchemaName, postgresLog, type ReplicaLog } from '@leastwise/manager'
import type { ParsedArguments } from '../command.ts'
import { readAcceptedRollbackEpoch } from './anchor-flags.ts'

/**
 * The flags that cannot be combined with `--postgres`, because they name another manager or another place for the log.
 */
const FLAGS_CONFLICTING_WITH_POSTGRES = [
  'anchor',
  'engine',
  'identity',
  'manager',
  'rule',
  'trust-root',
  'trust-source',
]

/**
 * Reads a credential from the environment or from a file. Credentials are not taken from the command line, which every
 * user of the machine can read.
 */
function readCredentialFromEnvironment(name: string): string {
  const [value = '', file = ''] = [process.env[name], process.env[`${name}_FILE`]]
  if ((value === '') === (file === ''))
    throw new ClusterError('USAGE', `--postgres needs either ${name} or ${name}_FILE in the environment`)
  return value === '' ? readSecretLine(file, `the file that ${name}_FILE names`) : value
}

/** Reads the connection string now, and again for each new connection. So its file can get a new password. */
function followConnectionString(): () => string {
  let current = readCredentialFromEnvironment('LEASTWISE_POSTGRES_URL')
  const file = process.env['LEASTWISE_POSTGRES_URL_FILE'] ?? ''
  return () => {
    try {
      // A pipe can be read only once.
      if (file !== '' && statSync(file).isFile()) current = readSecretLine(file, 'the file', readLimitedFile) || current
    } catch {
      // The file may be missing while it is being replaced. The former value is then used.
    }
    return current
  }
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
  const connectionString = followConnectionString()
  const schema = process.env['LEASTWISE_POSTGRES_SCHEMA']?.trim() ?? ''
  if (schema !== '' && !isSchemaName(schema))
    throw new ClusterError('USAGE', 'LEASTWISE_POSTGRES_SCHEMA is longer than 63 bytes; give the name of one schema')
  return {
    log: postgresLog({
      connectionString,
      ...(schema === '' ? {} : { schema }),
      ...(acceptRollback === null ? {} : { acceptRollback }),
    }),
    unlockKey: readCredentialFromEnvironment('LEASTWISE_UNLOCK_KEY').split(','),
  }
}
