import { ClusterError, extractCredential } from '@leastwise/contract'
import { readSecretFile } from '@leastwise/contract/read-file'
import { type ParsedArguments, readStringOption } from '../command.ts'

/** Builds the manager's option `unlockKey` from the flag `--unlock-key-file`. */
export function readUnlockKeyFileFlag(given: ParsedArguments): { readonly unlockKey?: string } {
  const path = readStringOption(given, 'unlock-key-file')
  if (path === undefined) return {}
  if (given.options['postgres'] === true)
    throw new ClusterError('USAGE', 'replicas read LEASTWISE_UNLOCK_KEY_FILE; leave --unlock-key-file out')
  const content = readSecretFile(path, 'the file that --unlock-key-file names')
  const unlockKey = extractCredential('unlock key', content)
  content.fill(0)
  return { unlockKey }
}

/** Returns a warning if the only unlock key is in a variable that this manager does not read, and otherwise null. */
export function describeIgnoredUnlockKey({ options }: ParsedArguments): string | null {
  if (options['postgres'] === true || options['unlock-key-file'] !== undefined) return null
  const name = ['LEASTWISE_UNLOCK_KEY', 'LEASTWISE_UNLOCK_KEY_FILE'].find((each) => (process.env[each] ?? '') !== '')
  return name === undefined
    ? null
    : `${name} has no effect without --postgres, so it neither locks nor unlocks this manager; run autolock on if it has no unlock key yet, and give its key with --unlock-key-file`
}
