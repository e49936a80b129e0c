// Finds the worker's files that a program could reach. The directories of open blocks are hidden. The other files stay
// visible with a warning, because the program may need them.
//
// `cwd`, `share` and `hide` are options of `task.start`: the program's working directory, the further directories that
// it may use, and the paths that it must not see. Each `problem` completes "the programs of tasks can ...".

import { accessSync, constants, readdirSync, realpathSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { openDirectories } from '@leastwise/storage/directory/open-directories.ts'
import { SYSTEM_DIRECTORIES } from './closed-view-script.ts'
import type { IsolationRequest } from './isolation-request.ts'
import { SIDE_SUFFIXES } from './isolation-script.ts'
import { isWithin } from './paths.ts'

const OTHERS_ENTER = 0o001
const PERMISSIONS_OF_OTHERS = 0o007

const canOthersEnter = (directory: string): boolean =>
  (statSync(directory).mode & OTHERS_ENTER) !== 0 && (directory === '/' || canOthersEnter(dirname(directory)))

/** Whether a user that is neither the owner nor in the group can use this real path. */
export const isOpenToOthers = (path: string): boolean =>
  canOthersEnter(dirname(path)) && (statSync(path).mode & PERMISSIONS_OF_OTHERS) !== 0

/** Returns the real paths that pass the test. A missing path, or one whose test throws, is left out. */
const realPathsOf = (paths: readonly string[], test: (real: string) => boolean = () => true): readonly string[] =>
  paths.flatMap((path) => {
    try {
      return [realpathSync(path)].filter(test)
    } catch {
      return []
    }
  })

const listOpenBlocks = (): readonly string[] => Array.from(openDirectories(), ({ directory }) => directory)

/** Returns the paths that hide all of `path`, except for the directories in `named`. */
function listAllBut(named: readonly string[], path: string): readonly string[] {
  if (named.includes(path)) return []
  if (!named.some((directory) => isWithin(directory, [path]))) return [path]
  // A mount on a link would hide its target.
  const entries = readdirSync(path, { withFileTypes: true }).filter((entry) => !entry.isSymbolicLink())
  return entries.flatMap(({ name }) => listAllBut(named, join(path, name)))
}

/**
 * Returns the real paths that hide the open blocks of this process from a program with the worker's user. A directory
 * that `cwd` or `share` names stays visible. If `share` names a block's directory, the blocks inside it stay visible too,
 * because a backup would lack them in silence.
 *
 * @param hidden - Real paths that are hidden already.
 */
export function listBlocksToHide(cwd: string, share: readonly string[], hidden: readonly string[]): readonly string[] {
  const shared = realPathsOf(share)
  const named = [...realPathsOf([cwd]), ...shared].filter((path) => path !== '/')
  const visible = [...named, ...SYSTEM_DIRECTORIES]
  const blocks = realPathsOf(listOpenBlocks(), (real) => isWithin(real, visible))
  const sharedBlocks = blocks.filter((block) => shared.includes(block))
  const otherBlocks = blocks.filter((block) => !isWithin(block, sharedBlocks))
  const paths = [...new Set(otherBlocks.flatMap((block) => listAllBut(named, block)))]
  // A path inside a hidden directory is no longer there to be covered.
  return paths.filter((path) => !isWithin(path, hidden) && !isWithin(dirname(path), paths))
}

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

/** The paths of a request of `task.start`. `hide` has real paths. */
export type ProgramPaths = Required<Pick<IsolationRequest, 'cwd' | 'hide' | 'share'>>

/** Warns of each kind of file that this request leaves open. */
export function warnOfExposedFiles({ hide, share, cwd }: ProgramPaths, isRoot: boolean): void {
  const shared = realPathsOf([cwd, ...share])
  // Hiding a single file covers only the file that is there now. A later file in a reachable directory is visible.
  warnOf(
    'read this file once it is replaced, and new files beside it; hide its directory',
    // SQLite keeps further files with these suffixes beside a database.
    hide.flatMap((path) => [path, ...SIDE_SUFFIXES.map((suffix) => path + suffix)]),
    (real) =>
      statSync(real).isFile() && (isRoot ? isOpenToOthers(real) : isWithin(real, [...shared, ...SYSTEM_DIRECTORIES])),
  )
  // The programs of root have users of their own. The other problems need a program with the worker's user.
  if (isRoot) return
  warnOf(
    'read and change the keys of another block here; unless they make a backup, name another directory in cwd and share',
    listOpenBlocks(),
    (real) => shared.includes(real) && !isWithin(real, hide),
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
