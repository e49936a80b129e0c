// Removes the files of programs on a machine without namespaces. `temporary-homes.ts` decides when.
//
// A holder is the worker's directory with one program's `HOME` and `TMPDIR`. Each removal of files runs as the program's
// user, so no link can lead it to the files of others. The worker itself removes only empty directories that it has made.

import { existsSync, lstatSync, readdirSync, rmdirSync } from 'node:fs'
import { PROGRAM_DIRECTORIES } from '../../isolation/system-programs.ts'
import { TEMPORARY_DIRECTORIES } from '../../isolation/temporary-directories.ts'
import type { TaskUser } from '../../isolation/view.ts'
import { startKeeper } from '../../processes/process-watch.ts'
import { startTaskUntil } from '../../processes/start-task.ts'

const REMOVAL_TIMEOUT_MS = 60_000

/**
 * Deletes its arguments. The first `find` opens the directories from which a program has taken its own permissions. A
 * file keeps its mode, because it may be a hard link. `find` follows no symbolic link, and `-xdev` spares a volume that
 * the program has left mounted.
 */
const REMOVE_SCRIPT = `for each; do
  find "$each" -xdev -type d ! -perm -500 -exec chmod u+rwx {} ";" -o -type d ! -perm -200 -exec chmod u+w {} +
  find "$each" -xdev -delete
done`

/** Returns the program's directories in a holder, by the names of their variables. */
export const directoriesIn = (holder: string): Readonly<Record<'HOME' | 'TMPDIR', string>> => ({
  HOME: `${holder}/home`,
  TMPDIR: `${holder}/tmp`,
})

/** Without a user, the command runs as the worker's. */
async function runAs(user: TaskUser | undefined, command: string, args: readonly string[]): Promise<void> {
  const env = { PATH: PROGRAM_DIRECTORIES.join(':') }
  const level = user === undefined ? 'directory' : 'uid'
  // With `sharesUser`, the end of this command kills no other program of the user. A program that starts meanwhile
  // shares this command's keeper, which must therefore act at the end of the thread too.
  const removal = await startTaskUntil('thread', {
    level,
    command,
    args,
    env,
    cwd: '/',
    secretsDirectory: '',
    ...user,
    sharesUser: true,
  })
  const timer = setTimeout(() => removal.signal('SIGKILL'), REMOVAL_TIMEOUT_MS)
  await removal.exited.finally(() => clearTimeout(timer))
}

/** The removal begins at each holder, so it also spares a volume that is mounted on the home itself. */
export async function emptyHolders(holders: readonly string[], user: TaskUser | undefined): Promise<void> {
  await runAs(user, 'sh', ['-c', REMOVE_SCRIPT, 'sh', ...holders])
}

/**
 * Starts a shell that removes a holder of the worker's own user if this process is killed. Returns a function that ends
 * the shell.
 */
export function removeAfterExit(sh: string, holder: string): () => void {
  const script = `trap '' HUP INT TERM\nread -r over && exit 0\n${REMOVE_SCRIPT}`
  const keeper = startKeeper(sh, ['-c', script, 'sh', holder])
  return () => void keeper.stdin?.end('\n')
}

/** Once a holder is gone, any user can put a link or a directory at its path. */
function isOwnDirectory(path: string): boolean {
  const stats = lstatSync(path, { throwIfNoEntry: false })
  if (stats === undefined) return false
  return stats.isDirectory() && stats.uid === process.geteuid?.()
}

/** Returns whether the holder is gone. */
export function removeEmptyHolder(holder: string): boolean {
  if (!isOwnDirectory(holder)) return true
  for (const path of [...Object.values(directoriesIn(holder)), holder]) {
    try {
      rmdirSync(path)
    } catch {
      // The directory is gone already, or has files. The result tells which.
    }
  }
  return !isOwnDirectory(holder)
}

function findOwner(path: Buffer): number | undefined {
  try {
    return lstatSync(path).uid
  } catch {
    // The entry is gone, or is another user's FUSE mount.
    return undefined
  }
}

/** Throws if the directory cannot be listed, because a sweep would then spare nothing there. */
function listEntriesOf(directory: string, uid: number): readonly string[] {
  if (!existsSync(directory)) return []
  // A name need not be UTF-8.
  const paths = readdirSync(directory, 'buffer').map((name) => Buffer.concat([Buffer.from(`${directory}/`), name]))
  return paths.filter((path) => findOwner(path) === uid).map(String)
}

/** Returns the paths that a user owns directly in the machine's temporary directories. */
export const listTemporaryEntries = ({ uid }: TaskUser): readonly string[] =>
  TEMPORARY_DIRECTORIES.flatMap((directory) => listEntriesOf(directory, uid))

const escapePattern = (path: string): string => path.replace(/[*?[\\]/g, '\\$&')

/** Removes what a user owns directly in these temporary directories, except for the paths in `spared`. */
export async function sweep(user: TaskUser, directories: readonly string[], spared: readonly string[]): Promise<void> {
  // The slash makes `find` follow a directory that is a link.
  const startingPoints = directories.map((directory) => `${directory}/`)
  const ownEntries = [...startingPoints, '-mindepth', '1', '-maxdepth', '1', '-user', String(user.uid)]
  const exceptions = spared.flatMap((path) => ['!', '-path', escapePattern(path)])
  // `-exec` cannot run the script, because `find` would replace each `{}` in it.
  const removeFound = 'find "$@" -print0 | xargs -0 sh -c "$0" sh'
  await runAs(user, 'sh', ['-c', removeFound, REMOVE_SCRIPT, ...ownEntries, ...exceptions])
}
