// Tells the storage which directories a running program with the worker's user sees, so that no block is created there.
//
// A mount follows its directory, and not a path. So a directory counts by its inode: a link may change while the program
// runs, and a hidden directory may be replaced.

import { type BigIntStats, closeSync, constants, fstatSync, openSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { openDirectories } from '@leastwise/storage/directory/open-directories.ts'
import { addProgramView } from '@leastwise/storage/directory/program-views.ts'
import { SYSTEM_DIRECTORIES } from './closed-view-script.ts'
import type { ProgramPaths } from './exposed-files.ts'
import { isWithin } from './paths.ts'
import { findTemporaryDirectory } from './temporary-directories.ts'

const statOf = (path: string): BigIntStats => statSync(path, { bigint: true })

/** A path that is missing or out of reach is left out. */
function inodesOf(paths: readonly string[], stat = statOf): ReadonlySet<string> {
  const inodes = paths.flatMap((path) => {
    try {
      const { dev, ino } = stat(path)
      return [`${dev}:${ino}`]
    } catch {
      return []
    }
  })
  return new Set(inodes)
}

/** Returns `path` and each directory above it, except for `/`, which no program gets. */
const withParents = (path: string): readonly string[] =>
  dirname(path) === path ? [] : [path, ...withParents(dirname(path))]

/** Call it as soon as `hide` is known, and call the result when the program has ended. */
export function keepNewBlocksOut({ cwd, share, hide }: ProgramPaths): () => void {
  // As `cwd`, a temporary directory is the program's own.
  const visible = inodesOf(findTemporaryDirectory(cwd) === undefined ? [cwd, ...share] : share)
  const shared = inodesOf(share)
  const cleanup = new DisposableStack()
  // A hidden directory stays open. After its removal, a new directory could otherwise get its inode.
  const hidden = inodesOf(hide, (path) => {
    const descriptor = cleanup.adopt(openSync(path, constants.O_RDONLY | constants.O_DIRECTORY), closeSync)
    return fstatSync(descriptor, { bigint: true })
  })
  const removeView = addProgramView((block) => {
    const above = inodesOf(withParents(block))
    if (!above.isDisjointFrom(hidden)) return false
    if (above.isDisjointFrom(visible)) return isWithin(block, SYSTEM_DIRECTORIES)
    // If `share` names a block's directory, the program is meant to see that block and those inside it.
    const blocks = inodesOf([block, ...Array.from(openDirectories(), ({ directory }) => directory)])
    return above.intersection(shared).isDisjointFrom(blocks)
  })
  cleanup.defer(removeView)
  return () => cleanup.dispose()
}
