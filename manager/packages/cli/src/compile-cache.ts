import { lstatSync, mkdirSync, realpathSync, statfsSync } from 'node:fs'
import Module from 'node:module'
import { basename, dirname, isAbsolute, join } from 'node:path'

const WRITABLE_BY_OTHERS = 0o022
const OPEN_TO_OTHERS = 0o077
/** In a directory with this bit, only the owner of an entry can rename or remove it. */
const STICKY = 0o1000
/** On a full disk, Node leaves an empty temporary file behind for each module, at each start. */
const MIN_FREE_BYTES = 32 * 1024 * 1024

/** Whether only this user and root can replace this directory or one above it. The path must have no links. */
function isProtected(path: string, user: number): boolean {
  const { uid, mode } = lstatSync(path)
  const isClosed = (mode & WRITABLE_BY_OTHERS) === 0 || (mode & STICKY) !== 0
  return (uid === user || uid === 0) && isClosed && (dirname(path) === path || isProtected(dirname(path), user))
}

/** Returns the real path of a directory, or null if it is not protected. It creates one only in the user's own. */
function openDirectory(path: string, user: number): string | null {
  const parent = realpathSync(dirname(path))
  const inParent = join(parent, basename(path))
  if (lstatSync(inParent, { throwIfNoEntry: false }) === undefined) {
    if (lstatSync(parent).uid !== user || !isProtected(parent, user)) return null
    mkdirSync(inParent, { mode: 0o700, recursive: true })
  }
  const real = realpathSync(inParent)
  return isProtected(real, user) ? real : null
}

function findCacheDirectory(user: number): string | null {
  const { HOME: home = '', XDG_CACHE_HOME: chosen = '' } = process.env
  const wanted = isAbsolute(chosen) ? chosen : join(home, '.cache')
  const caches = isAbsolute(wanted) ? openDirectory(wanted, user) : null
  if (caches === null) return null
  const directory = join(caches, 'leastwise')
  if (openDirectory(directory, user) !== directory) return null
  // Node creates a subdirectory with the mode that the umask allows. So others must not even enter this one.
  const { uid, mode } = lstatSync(directory)
  return uid === user && (mode & OPEN_TO_OTHERS) === 0 ? directory : null
}

/**
 * Lets Node keep the compiled code of this command. Node runs what it finds in that cache. So the command starts without
 * one unless the directory is safe from other users. No variable is set, and started programs do not use the
 * cache. A library must not call this, because the cache serves the whole process.
 */
export function enableCompileCache(): void {
  const { NODE_COMPILE_CACHE: own = '', NODE_DISABLE_COMPILE_CACHE: disabled } = process.env
  const user = process.geteuid?.()
  if (user === undefined || own !== '' || disabled !== undefined) return
  try {
    const directory = findCacheDirectory(user)
    if (directory === null) return
    const { bavail, bsize } = statfsSync(directory)
    if (bavail * bsize >= MIN_FREE_BYTES) Module.enableCompileCache(directory)
  } catch {
    // A missing or read-only home directory only makes the start slower.
  }
}
