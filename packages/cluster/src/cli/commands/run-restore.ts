import { ClusterError } from '../../errors.ts'
import { etcdLog } from '../../manager/startup/etcd-log.ts'
import { parseDigest, type Restored, restoreManager } from '../../manager/startup/restore.ts'
import { json, print } from '../../system/print.ts'
import { type Given, misfit, textOf } from '../flags/command.ts'
import { etcdSettings } from '../flags/etcd-flags.ts'
import { parserOptionsOf } from '../flags/flag-table.ts'
import { postgresOptions } from '../flags/postgres-flags.ts'
import { restoreFlags } from '../flags/process-flags.ts'
import { readStandardInput } from '../flags/standard-input.ts'
import { typedUnlockKey } from '../flags/unlock-key.ts'
import { afterRestoring } from '../help/next-steps.ts'
import type { Profile } from '../profile.ts'

export const restoreOptions = parserOptionsOf(restoreFlags)

const DESTROY_DIRECTORY =
  'Destroy the data directory once the replicas run: it still holds the root key and all secrets, readable unless autolock was on.'

const inWords = ({ clusterId, nodeId, entries }: Restored): string =>
  `cluster ${clusterId}  node ${nodeId}  up to entry ${entries}`

/** Fills an empty database from a backup, or from the directory of a stopped manager. */
async function restoreIntoPostgres(given: Given, command: string): Promise<Restored> {
  const [file, ...more] = given.positionals
  const [directory, digest] = [textOf(given, 'data'), textOf(given, 'digest')]
  if (more.length > 0 || (directory === undefined ? file === undefined : (file ?? digest) !== undefined))
    throw new ClusterError('USAGE', `usage: ${command} restore --postgres (FILE [--digest HEX] | --data DIR)`)
  const { log, unlockKey } = postgresOptions(given)
  return await restoreManager({
    log,
    unlockKey: unlockKey[0] ?? '',
    ...(file === undefined ? {} : { file }),
    ...(directory === undefined ? {} : { directory }),
    ...(digest === undefined ? {} : { digest }),
  })
}

/** Restores a manager from a backup. The unlock key is read from standard input. */
export async function runRestore(given: Given, { command, givesHints }: Profile): Promise<number> {
  const etcd = etcdSettings(given, command)
  if (given.options['postgres'] === true) {
    const restored = await restoreIntoPostgres(given, command)
    const warning = textOf(given, 'data') === undefined ? '' : `\n${DESTROY_DIRECTORY}`
    await print(given.options['json'] === true ? json(restored) : `${inWords(restored)}${warning}`)
    return 0
  }
  const [file, ...more] = given.positionals
  const data = textOf(given, 'data')
  if (file === undefined || more.length > 0 || data === undefined)
    throw new ClusterError(
      'USAGE',
      `${misfit(given, ['data'], 1)}usage: ${command} restore FILE --data DIR [--digest HEX] [--engine etcd ...] < UNLOCK-KEY`,
    )
  const digest = textOf(given, 'digest')
  // Refuses a wrong digest before the key is asked for.
  if (digest !== undefined) parseDigest(digest)
  const unlockKey = await typedUnlockKey(readStandardInput)
  const restored = await restoreManager({
    file,
    directory: data,
    unlockKey,
    ...(digest === undefined ? {} : { digest }),
    ...(etcd === null ? {} : { log: etcdLog(etcd) }),
  })
  const next = givesHints ? `\n${afterRestoring(data)}` : ''
  await print(given.options['json'] === true ? json(restored) : `${inWords(restored)}${next}`)
  return 0
}
