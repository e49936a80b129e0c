import { accessSync, constants, existsSync, mkdirSync, readdirSync, readlinkSync } from 'node:fs'
import Module from 'node:module'
import { homedir } from 'node:os'
import { dirname, isAbsolute, join, resolve } from 'node:path'
import { warnOnce } from '@leastwise/contract'
import { isFileOpenToOtherUsers } from '@leastwise/contract/read-file'

// A task of a worker without root has the worker's user. So it can read and write each file of the worker that lies in a
// shared directory.

/** Linux follows at most this many links in one path. */
const MAX_LINKS = 40

const isWithin = (path: string, directories: readonly string[]): boolean =>
  directories.some((directory) => path === directory || path.startsWith(`${directory}/`))

function readLink(path: string): string | null {
  try {
    return readlinkSync(path)
  } catch {
    return null
  }
}

/** Returns the real place of a path, which may not exist yet, and the real places of the links on the way there. */
function trace(path: string): { readonly real: string; readonly links: readonly string[] } {
  const links: string[] = []
  const rest = resolve(path).split('/')
  let real = '/'
  for (let name = rest.shift(); name !== undefined; name = rest.shift()) {
    const next = join(real, name)
    const target = links.length < MAX_LINKS ? readLink(next) : null
    if (target === null) real = next
    else {
      links.push(next)
      rest.unshift(...target.split('/'))
      if (isAbsolute(target)) real = '/'
    }
  }
  return { real, links }
}

const toRealDirectories = (paths: readonly string[]): readonly string[] =>
  paths.map((path) => trace(path).real).filter((path) => path !== '/')

/** The caches of the command `leastwise` for this user. The first one applies in the environment of this process. */
function listCommandCaches(): readonly string[] {
  const { XDG_CACHE_HOME: chosen = '' } = process.env
  const parents = [chosen]
  try {
    parents.push(join(homedir(), '.cache'))
  } catch {
    // This user has no home directory.
  }
  return parents.filter(isAbsolute).map((parent) => join(parent, 'leastwise'))
}

/** Whether a directory has only the subdirectories that Node.js makes for the compiled code of each version. */
function hasOnlyCompiledCode(directory: string): boolean {
  try {
    return readdirSync(directory).every((name) => /^v\d+\./.test(name))
  } catch {
    return false
  }
}

/** The places from which this process, or a later command of its user, loads compiled code. */
function listCaches(): readonly string[] {
  const { getCompileCacheDir } = Module as { readonly getCompileCacheDir?: () => string | undefined }
  const { NODE_COMPILE_CACHE: ofNode = '' } = process.env
  const inUse = getCompileCacheDir?.()
  // Tasks may need the other files of that directory.
  return [...listCommandCaches(), ...[ofNode].filter(hasOnlyCompiledCode), ...(inUse === undefined ? [] : [inUse])]
}

/** Creates a missing cache, so that no task can. Returns whether it exists. */
function reserve(directory: string): boolean {
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 })
    return true
  } catch {
    return false
  }
}

/**
 * Returns the real paths of the caches and the files that lie in a shared directory, and of the files below `/usr`.
 *
 * @param files - The files with credentials of the worker.
 * @param hidden - Real paths that are hidden already.
 */
export function listWorkerFilesToHide(
  files: readonly string[],
  share: readonly string[],
  hidden: readonly string[],
): readonly string[] {
  const shared = toRealDirectories(share)
  const found: string[] = []
  const add = (paths: readonly string[], visible: readonly string[], exists: (path: string) => boolean): void => {
    for (const { real } of paths.map(trace)) {
      const isVisible = isWithin(real, visible) && !isWithin(real, [...hidden, ...found])
      if (isVisible && !shared.some((one) => isWithin(one, [real])) && exists(real)) found.push(real)
    }
  }
  if (shared.length > 0) add(listCaches(), shared, reserve)
  add(files, [...shared, '/usr'], existsSync)
  return found
}

/**
 * Returns the real paths of the credentials that each user can read, as in a volume of Kubernetes. Neither a task's own
 * user nor the rule for private files in `/etc` protects them.
 */
export const listOpenCredentials = (files: readonly string[], hidden: readonly string[]): readonly string[] =>
  files
    .map((path) => trace(path).real)
    .filter((real) => !isWithin(real, hidden) && existsSync(real) && isFileOpenToOtherUsers(real))

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK)
    return true
  } catch {
    return false
  }
}

/**
 * Warns of each file of the worker that a task can reach although it should not. These files stay visible, because
 * tasks may need them too.
 *
 * @param hidden - Paths that are hidden from tasks. A task can still replace a link that leads to one.
 * @param others - Files that the worker trusts, or that hold a credential which tasks may be meant to use.
 */
export function warnOfSharedWorkerFiles(
  share: readonly string[],
  hidden: readonly string[],
  others: readonly string[],
): void {
  const shared = toRealDirectories(share)
  const warn = (problem: string): void =>
    warnOnce('LEASTWISE_SHARE', `tasks can ${problem}; move it out of the shared directories, or share less`)
  const code = [process.execPath, ...process.argv.slice(1, 2).filter(existsSync)]
  const changeable = code.map((path) => trace(path).real).find((real) => isWithin(real, shared) && isWritable(real))
  if (changeable !== undefined) warn(`change the code of this worker, such as ${changeable}`)
  for (const { real } of others.map(trace))
    if (isWithin(real, shared)) warn(`use or change ${real}, a file of this worker`)
  for (const { links } of [...hidden, ...listCaches(), ...others].map(trace))
    for (const link of links)
      if (isWithin(link, shared) && isWritable(dirname(link)))
        warn(`replace the link ${link}, which this worker follows`)
}

/**
 * Warns of each hidden file that running tasks reach after it was replaced from outside. A mount hides one file, and not
 * its name: Linux drops the mount when another namespace removes that file.
 *
 * @param files - The files with credentials of the worker.
 */
export function warnOfReplaceableWorkerFiles(share: readonly string[], files: readonly string[]): void {
  const shared = toRealDirectories(share)
  const listShared = (paths: readonly string[]): readonly string[] =>
    paths.map((path) => trace(path).real).filter((real) => isWithin(real, shared))
  const warn = (text: string): void => warnOnce('LEASTWISE_SHARE', `${text}, or share less`)
  for (const file of listShared(files))
    warn(`tasks can read ${file} if it is replaced while they run; move it out of the shared directories`)
  const { NODE_COMPILE_CACHE: ofNode = '', NODE_DISABLE_COMPILE_CACHE: disabled } = process.env
  if (disabled !== undefined) return
  for (const cache of listShared(ofNode === '' ? [] : [ofNode]))
    warn(`this worker runs compiled code from ${cache}, which tasks may have written; unset NODE_COMPILE_CACHE`)
  for (const cache of listShared(listCommandCaches().slice(0, 1)))
    warn(
      `tasks can write code for later leastwise commands into ${cache} if it is deleted while they run; set XDG_CACHE_HOME of this user to a directory that is not shared`,
    )
}
