import { realpathSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import type { NodeSettings } from '@leastwise/agent'
import { ClusterError, isFingerprint } from '@leastwise/contract'
import { type ParsedArguments, readListOption, readStringOption } from '../command.ts'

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

/** Returns the files that the flags of a worker name, and that a shared directory must not expose. */
export function listWorkerFiles(given: ParsedArguments): Pick<NodeSettings, 'credentialFiles' | 'trustedFiles'> {
  const pathsOf = (...flags: string[]): readonly string[] =>
    flags.flatMap((flag) => readStringOption(given, flag) ?? [])
  const headers = readListOption(given, 'tunnel-header').flatMap((text) => (text.startsWith('@') ? text.slice(1) : []))
  const trusted = pathsOf('trust-root', 'tunnel-ca').filter((path) => !isFingerprint(path))
  return {
    credentialFiles: [...pathsOf('token-file', 'reader-key-file'), ...headers].map((path) => resolve(path)),
    trustedFiles: trusted.map((path) => resolve(path)),
  }
}
