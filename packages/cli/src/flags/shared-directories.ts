import { realpathSync, statSync } from 'node:fs'
import { ClusterError } from '@leastwise/contract'
import { type ParsedArguments, readListOption } from './command.ts'

function resolveSharedDirectory(path: string): string {
  try {
    const real = realpathSync(path)
    if (path !== '' && real !== '/' && statSync(real).isDirectory()) return real
  } catch (cause) {
    throw new ClusterError('USAGE', 'a directory that --share names does not exist; create it first', { cause })
  }
  throw new ClusterError('USAGE', '--share names one directory of the machine; give a directory below /')
}

/**
 * Returns the directories of `--share`. Tasks may use these directories although they belong to the worker's user.
 *
 * @throws ClusterError `USAGE` for a directory that does not exist, and for `/`.
 */
export const readSharedDirectories = (given: ParsedArguments): readonly string[] =>
  readListOption(given, 'share').map(resolveSharedDirectory)
