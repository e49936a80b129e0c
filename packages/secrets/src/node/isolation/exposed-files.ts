// Warns of the worker's files that a program can reach. They stay visible, because the program may need them.
//
// `cwd`, `share` and `hide` are options of `task.start`: the program's working directory, the further directories that
// it may use, and the paths that it must not see. Each `problem` completes "the programs of tasks can ...".

import { accessSync, constants, realpathSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { emitWarning, openDirectories } from '@leastwise/base/node'
import { SYSTEM_DIRECTORIES } from './closed-view-script.ts'
import { SIDE_SUFFIXES } from './isolation-script.ts'
import { isWithin } from './paths.ts'
import type { IsolationRequest } from './task-isolation.ts'

/** Returns the highest directory to which other users can walk up from this one, or null if it is closed to them. */
function topOf(directory: string): string | null {
  if ((statSync(directory).mode & 0o001) === 0) return null
  const parent = dirname(directory)
  return (parent === directory ? null : topOf(parent)) ?? directory
}

/**
 * Whether a user that is neither the owner nor in the group can use this real path. Root enters `cwd` for a program,
 * so a closed directory above `cwd` protects nothing.
 */
export function isOpenToOthers(path: string, cwd = '/'): boolean {
  const top = topOf(dirname(path))
  // A program starts at `/` or at `cwd`. From `cwd`, it reaches the path if both lie below the same open directory.
  const isReached = top === '/' || (top !== null && top === topOf(cwd))
  return isReached && (statSync(path).mode & 0o007) !== 0
}

/** Returns the real paths that pass the test. A missing path, or one whose test throws, is left out. */
const realPathsOf = (paths: readonly string[], test: (real: string) => boolean = () => true): readonly string[] =>
  paths.flatMap((path) => {
    try {
      return [realpathSync(path)].filter(test)
    } catch {
      return []
    }
  })

/** Each problem warns once, because each task may have other paths. */
const warned = new Set<string>()

/** Warns of the first of these paths that is exposed, unless this problem has had its warning. */
function warnOf(problem: string, paths: readonly string[], isExposed: (real: string) => boolean): void {
  const [exposed] = warned.has(problem) ? [] : realPathsOf(paths, isExposed)
  if (exposed === undefined) return
  warned.add(problem)
  emitWarning(`${exposed}: the programs of tasks can ${problem}`, { code: 'LEASTWISE_SHARE' })
}

const mainScript = (): readonly string[] => realPathsOf(process.argv.slice(1, 2))

/** Warns if a worker without root runs below `/usr`, all of which its programs read as the worker's user. */
export function warnOfWorkerInUsr(hidden: readonly string[]): void {
  // The directory of an installed command has no files of the application.
  const scripts = mainScript().filter((path) => !path.includes('/node_modules/'))
  warnOf(
    'read each file of the worker here, whatever its mode; move the worker out of /usr',
    ['.', ...scripts.map(dirname)],
    (real) => real.startsWith('/usr/') && !isWithin(real, hidden),
  )
}

/** Warns of each kind of file that this request of `task.start` leaves open. `hide` has real paths. */
export function warnOfExposedFiles(
  { hide, share, cwd }: Required<Pick<IsolationRequest, 'cwd' | 'hide' | 'share'>>,
  isRoot: boolean,
): void {
  // `shared[0]` is the real path of `cwd`.
  const shared = realPathsOf([cwd, ...share])
  // Hiding a single file covers only the file that is there now. A later file in a reachable directory is visible.
  warnOf(
    'read this file once it is replaced, and new files beside it; hide its directory',
    // SQLite keeps further files with these suffixes beside a database.
    hide.flatMap((path) => [path, ...SIDE_SUFFIXES.map((suffix) => path + suffix)]),
    (real) =>
      statSync(real).isFile() &&
      (isRoot ? isOpenToOthers(real, shared[0]) : isWithin(real, [...shared, ...SYSTEM_DIRECTORIES])),
  )
  // The programs of root have users of their own. The other problems need a program with the worker's user.
  if (isRoot) return
  warnOf(
    'read and change the keys of another block here; add it to hide',
    Array.from(openDirectories(), ({ directory }) => directory),
    (real) => isWithin(real, shared) && !isWithin(real, hide),
  )
  // A read-only file can be replaced through its directory.
  const code = [process.execPath, ...mainScript()].flatMap((path) => [path, dirname(path)])
  warnOf('change the code of the worker here; keep it out of cwd and share', code, (real) => {
    // This throws for a path that the user cannot write, which then counts as not exposed.
    accessSync(real, constants.W_OK)
    return isWithin(real, shared) && !isWithin(real, hide)
  })
  warnOfWorkerInUsr(hide)
}
