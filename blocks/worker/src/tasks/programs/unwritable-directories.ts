// Under root, each task's programs have a user of their own. That user cannot write to a directory that the worker has
// made, and a program shows that only by its exit code. So after a failed program, the worker warns of such directories.

import { realpathSync, statSync } from 'node:fs'
import { hideCredentials } from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { isOpenToOthers } from '../../isolation/exposed-files.ts'
import type { ProgramRequest } from './program-request.ts'

const OTHERS_WRITE_AND_ENTER = 0o003
/** Each task may have a new directory, so the memory of warnings is bounded. */
const MAX_REMEMBERED = 1000
const warnedOf = new Set<string>()

function isUnwritable(directory: string, uid: number): boolean {
  try {
    const realPath = realpathSync(directory)
    const { mode, uid: owner } = statSync(realPath)
    if (owner === uid) return false
    const hasPermissions = (mode & OTHERS_WRITE_AND_ENTER) === OTHERS_WRITE_AND_ENTER
    return !hasPermissions || !isOpenToOthers(realPath)
  } catch {
    // The application has removed the directory meanwhile.
    return false
  }
}

/** Describes each directory of a request to which a program's own user cannot write. The default `cwd` does not count. */
export function findUnwritable({ cwd, share }: ProgramRequest, uid: number): readonly string[] {
  return [...new Set([cwd, ...share])]
    .filter((directory) => directory !== '/' && isUnwritable(directory, uid))
    .map((directory) => `${hideCredentials(directory)} (${directory === cwd ? 'cwd' : 'share'})`)
}

/** Warns once for the same directories. It is no error for `onError`, because the program may have failed for another reason. */
export function warnOfUnwritable(descriptions: readonly string[], exitCode: number): void {
  const directories = descriptions.join(' or ')
  if (directories === '' || warnedOf.has(directories)) return
  if (warnedOf.size >= MAX_REMEMBERED) warnedOf.clear()
  warnedOf.add(directories)
  emitWarning(
    `task.start: a program has ended with ${exitCode}. Under root it runs as a user of its own, who cannot write to ${directories}; if it must write, let it work in $HOME, and send its output to a descriptor of stdio`,
    { code: 'LEASTWISE_SHARE' },
  )
}
