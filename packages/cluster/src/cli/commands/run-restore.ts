import type { CommandName } from '../../contract/command-name.ts'
import { ClusterError } from '../../errors.ts'
import { restoreManager } from '../../manager/startup/restore.ts'
import { json, print } from '../../system/print.ts'
import { type Given, misfit, textOf } from '../flags/command.ts'
import { etcdSettings } from '../flags/etcd-flags.ts'
import { parserOptionsOf } from '../flags/flag-table.ts'
import { restoreFlags } from '../flags/process-flags.ts'
import { readStandardInput } from '../flags/standard-input.ts'
import { typedUnlockKey } from '../flags/unlock-key.ts'
import { afterRestoring } from '../help/next-steps.ts'

export const restoreOptions = parserOptionsOf(restoreFlags)

/** Restores a manager from a backup. The unlock key is read from standard input. */
export async function runRestore(given: Given, command: CommandName): Promise<number> {
  const [file, ...more] = given.positionals
  const data = textOf(given, 'data')
  if (file === undefined || more.length > 0 || data === undefined)
    throw new ClusterError(
      'USAGE',
      `${misfit(given, ['data'], 1)}usage: ${command} restore FILE --data DIR [--digest HEX] [--engine etcd ...] < UNLOCK-KEY`,
    )
  const etcd = etcdSettings(given, command)
  const digest = digestIn(given)
  const unlockKey = await typedUnlockKey(readStandardInput)
  const restored = await restoreManager(data, file, { unlockKey, digest, etcd, signal: new AbortController().signal })
  const words = `cluster ${restored.clusterId}  node ${restored.nodeId}  up to entry ${restored.entries}`
  const next = command === 'leastwise' ? `\n${afterRestoring(data)}` : ''
  await print(given.options['json'] === true ? json(restored) : `${words}${next}`)
  return 0
}

/**
 * Parses the digest that `backup` printed. It may be in upper or lower case, in quotes, and in groups with spaces,
 * colons or hyphens between them.
 */
export function digestIn(given: Given): Uint8Array | null {
  const text = textOf(given, 'digest')
  if (text === undefined) return null
  const digits = text.replaceAll(/[\s:"'`\u200b-]/g, '').replace(/^0x/i, '')
  if (!/^[0-9a-f]{64}$/i.test(digits))
    throw new ClusterError('USAGE', 'the digest does not have 64 hexadecimal digits; copy it as backup printed it')
  return Uint8Array.from(Buffer.from(digits, 'hex'))
}
