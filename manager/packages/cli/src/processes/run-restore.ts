import { ClusterError, printAndFlush, toTerminalSafeJson } from '@leastwise/contract'
import { connectOrThrowUsageError, etcdLog } from '@leastwise/manager'
import { parseDigest, type Restored, restoreManager } from '@leastwise/manager/restore'
import { describeUsageProblem, type ParsedArguments, readStringOption } from '../flags/command.ts'
import { toParserOptions } from '../flags/flag-table.ts'
import { readStandardInput } from '../flags/input/standard-input.ts'
import { readUnlockKey } from '../flags/input/unlock-key.ts'
import { restoreFlags } from '../flags/process-flags.ts'
import { readEtcdFlags } from '../flags/stores/etcd-flags.ts'
import { readPostgresFlags } from '../flags/stores/postgres-flags.ts'
import { formatRestoredManagerHint } from '../help/next-steps.ts'
import { formatRemainingSteps } from '../output/remaining-steps.ts'

export const restoreOptions = toParserOptions(restoreFlags)

const DESTROY_DIRECTORY_HINT =
  'Destroy the data directory once the replicas run: it still holds the root key and all secrets, readable unless autolock was on.'

const formatRestoredManager = ({ clusterId, nodeId, entries }: Restored): string =>
  `cluster ${clusterId}  node ${nodeId}  up to entry ${entries}`

const formatLostChanges = ({ steps }: Restored): string =>
  `All changes since the backup are lost. Check them when the manager runs:\n${formatRemainingSteps(steps)}`

/** Fills an empty database from a backup, or from the directory of a stopped manager. */
async function restoreIntoPostgres(given: ParsedArguments): Promise<Restored> {
  const [file, ...more] = given.positionals
  const [directory, digest] = [readStringOption(given, 'data'), readStringOption(given, 'digest')]
  if (more.length > 0 || (directory === undefined ? file === undefined : (file ?? digest) !== undefined))
    throw new ClusterError('USAGE', 'usage: leastwise restore --postgres (FILE [--digest HEX] | --data DIR)')
  const { log, unlockKey } = readPostgresFlags(given)
  return await restoreManager({
    log,
    unlockKey: unlockKey[0] ?? '',
    ...(file === undefined ? {} : { file }),
    ...(directory === undefined ? {} : { directory }),
    ...(digest === undefined ? {} : { digest }),
  })
}

/** Restores a manager from a backup. The unlock key is read from standard input. */
export async function runRestore(given: ParsedArguments): Promise<number> {
  const etcd = readEtcdFlags(given)
  if (given.options['postgres'] === true) {
    const restored = await restoreIntoPostgres(given)
    const warning = readStringOption(given, 'data') === undefined ? formatLostChanges(restored) : DESTROY_DIRECTORY_HINT
    await printAndFlush(
      given.options['json'] === true ? toTerminalSafeJson(restored) : `${formatRestoredManager(restored)}\n${warning}`,
    )
    return 0
  }
  const [file, ...more] = given.positionals
  const data = readStringOption(given, 'data')
  if (file === undefined || more.length > 0 || data === undefined)
    throw new ClusterError(
      'USAGE',
      `${describeUsageProblem(given, ['data'], 1)}usage: leastwise restore FILE --data DIR [--digest HEX] [--engine etcd ...] < UNLOCK-KEY`,
    )
  const digest = readStringOption(given, 'digest')
  // Refuses a malformed digest before the command asks for the unlock key.
  if (digest !== undefined) parseDigest(digest)
  const unlockKey = await readUnlockKey(readStandardInput)
  const restored = await restoreManager({
    file,
    directory: data,
    unlockKey,
    ...(digest === undefined ? {} : { digest }),
    ...(etcd === null ? {} : { log: connectOrThrowUsageError(() => etcdLog(etcd)) }),
  })
  const next = `\n${formatRestoredManagerHint(data)}\n${formatLostChanges(restored)}`
  await printAndFlush(
    given.options['json'] === true ? toTerminalSafeJson(restored) : `${formatRestoredManager(restored)}${next}`,
  )
  return 0
}
