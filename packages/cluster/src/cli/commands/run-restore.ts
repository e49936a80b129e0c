import { ClusterError } from '../../errors.ts'
import { etcdLog } from '../../manager/startup/etcd-log.ts'
import { parseDigest, restoreManager } from '../../manager/startup/restore.ts'
import { json, print } from '../../system/print.ts'
import { type Given, misfit, textOf } from '../flags/command.ts'
import { etcdSettings } from '../flags/etcd-flags.ts'
import { parserOptionsOf } from '../flags/flag-table.ts'
import { restoreFlags } from '../flags/process-flags.ts'
import { readStandardInput } from '../flags/standard-input.ts'
import { typedUnlockKey } from '../flags/unlock-key.ts'
import { afterRestoring } from '../help/next-steps.ts'
import type { Profile } from '../profile.ts'

export const restoreOptions = parserOptionsOf(restoreFlags)

/** Restores a manager from a backup. The unlock key is read from standard input. */
export async function runRestore(given: Given, { command, givesHints }: Profile): Promise<number> {
  const [file, ...more] = given.positionals
  const data = textOf(given, 'data')
  if (file === undefined || more.length > 0 || data === undefined)
    throw new ClusterError(
      'USAGE',
      `${misfit(given, ['data'], 1)}usage: ${command} restore FILE --data DIR [--digest HEX] [--engine etcd ...] < UNLOCK-KEY`,
    )
  const etcd = etcdSettings(given, command)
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
  const words = `cluster ${restored.clusterId}  node ${restored.nodeId}  up to entry ${restored.entries}`
  const next = givesHints ? `\n${afterRestoring(data)}` : ''
  await print(given.options['json'] === true ? json(restored) : `${words}${next}`)
  return 0
}
