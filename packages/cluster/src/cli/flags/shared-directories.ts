import { realpathSync, statSync } from 'node:fs'
import { ClusterError } from '../../errors.ts'
import { type Given, listOf } from './command.ts'

function sharedDirectory(path: string): string {
  try {
    const real = realpathSync(path)
    if (path !== '' && real !== '/' && statSync(real).isDirectory()) return real
  } catch (cause) {
    throw new ClusterError('USAGE', 'a directory that --share names does not exist; create it first', { cause })
  }
  throw new ClusterError('USAGE', '--share names one directory of the machine; give a directory below /')
}

/**
 * What the operator lets tasks use although it belongs to the worker's user.
 *
 * @throws ClusterError `USAGE` for a directory that does not exist, and for the whole machine.
 */
export const sharedDirectories = (given: Given): readonly string[] => listOf(given, 'share').map(sharedDirectory)
