// Finds the system's own programs, such as `mount`, which a worker runs with its privileges.

import { spawnSync } from 'node:child_process'
import { accessSync, constants } from 'node:fs'
import { withoutPrototype } from '@leastwise/base'

/**
 * The directories in which helper programs are searched. `PATH` is never used, because they run with the worker's
 * privileges.
 */
export const PROGRAM_DIRECTORIES: readonly string[] = ['/usr/bin', '/bin', '/usr/sbin', '/sbin']

/** Returns the absolute path of a program in {@link PROGRAM_DIRECTORIES}, or `null` if it is not there. */
export function findProgram(name: string): string | null {
  for (const directory of PROGRAM_DIRECTORIES) {
    try {
      accessSync(`${directory}/${name}`, constants.X_OK)
      return `${directory}/${name}`
    } catch {
      // The program is not in this directory. Try the next directory.
    }
  }
  return null
}

/** Whether a program of util-linux, or its namesake of BusyBox, refuses an option. */
export function lacksOption(program: string, option: readonly string[]): boolean {
  const { status, stderr } = spawnSync(program, [...option, '--help'], { encoding: 'utf8', env: withoutPrototype({}) })
  return status === 1 && /option|usage/i.test(stderr)
}
