// The option `ephemeral` on a machine without namespaces, such as a Docker container or a Mac. No mount is possible
// there, so a program gets a new `HOME` and `TMPDIR` in the machine's temporary directory, which are removed at its end.

import { chownSync, mkdirSync, mkdtempSync, realpathSync } from 'node:fs'
import { rmdir } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { createSerialQueue } from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node'
import { DIE_FIRST } from '../isolation/isolation-script.ts'
import { startTask } from '../processes/start-task.ts'
import { PROGRAM_DIRECTORIES } from '../system-programs.ts'
import type { ProgramRequest } from './program-request.ts'
import type { ProgramFiles } from './task-files.ts'

type User = ProgramFiles['user']
type Program = readonly [request: ProgramRequest, files: ProgramFiles]

/** Gives an ephemeral program a home, which its `files.release` removes. Call it for the task's other programs too. */
export type ProvideHome = (...program: Program) => Promise<Program>

const WARNING =
  'task.start: this machine has no mount namespaces, so an ephemeral program only gets a temporary HOME and TMPDIR; it shares /tmp and /dev/shm, and its files may be on a disk, where they stay if the worker is killed'
let hasWarned = false

const REMOVAL_TIMEOUT_MS = 60_000
/**
 * A program may have taken its own permissions from a directory. A file keeps its mode, because it may be a hard link.
 * `find` follows no symbolic link, and `-xdev` spares a volume that the program has left mounted.
 */
const REMOVE = `for each; do
  find "$each" -xdev -type d ! -perm -500 -exec chmod u+rwx {} ";" -o -type d ! -perm -200 -exec chmod u+w {} +
  find "$each" -xdev -delete
done`
const REMOVE_ALL_OWN = `find /tmp/ /var/tmp/ /dev/shm/ -maxdepth 1 -user "$(id -u)" -print0 | xargs -0 sh -c '${REMOVE}' sh`

/** The removal runs as the program's user, so no link can lead it to the files of others. */
async function removeAs(user: User, script: string, path: string): Promise<void> {
  const env = { PATH: PROGRAM_DIRECTORIES.join(':') }
  const plan = { command: 'sh', args: ['-c', script, 'sh', path], env, cwd: '/', secretsDirectory: '' }
  const removal = await startTask({ ...plan, ...user, level: user ? 'uid' : 'directory', sharesUser: true })
  const timer = setTimeout(() => removal.signal('SIGKILL'), REMOVAL_TIMEOUT_MS)
  await removal.exited.finally(() => clearTimeout(timer))
  // The user cannot remove the directory itself from a `/tmp` that is closed to it.
  await rmdir(path).catch(() => undefined)
}

/** The worker's own `TMPDIR` may be closed to other users. In a read-only container, only `/dev/shm` is writable. */
function makeDirectory(user: User): string {
  if (user === undefined) return realpathSync(mkdtempSync(`${tmpdir()}/ephemeral-`))
  try {
    return mkdtempSync('/tmp/ephemeral-')
  } catch {
    return mkdtempSync('/dev/shm/ephemeral-')
  }
}

function withHomeIn(directory: string, request: ProgramRequest, user: User): ProgramRequest {
  const own = { HOME: `${directory}/home`, TMPDIR: `${directory}/tmp` }
  for (const path of Object.values(own)) mkdirSync(path, 0o700)
  // `directory` comes last, so that the user cannot put a link in the place of the others.
  if (user) for (const path of [...Object.values(own), directory]) chownSync(path, user.uid, user.gid)
  const args = ['-c', `${DIE_FIRST}; umask 077; exec "$@"`, 'sh', request.command, ...request.args]
  const cwd = request.startsInHome ? own.HOME : request.cwd
  return { ...request, command: '/bin/sh', args, cwd, startsInHome: false, env: { ...own, ...request.env } }
}

/** Returns the function for the programs of one task. */
export function createTemporaryHomes(): ProvideHome {
  /** A removal must not meet the home of the task's next program. */
  const inTurn = createSerialQueue()
  /** For each user, the number of programs whose files must stay: those that run, and those that are not ephemeral. */
  const keepers = new WeakMap<object, number>()
  const count = (user: User, change: number): number | undefined =>
    user && keepers.set(user, (keepers.get(user) ?? 0) + change).get(user)

  return async (request, files) =>
    await inTurn(async () => {
      const { user } = files
      const directory = request.isEphemeral ? makeDirectory(user) : undefined
      count(user, 1)
      if (directory === undefined) return await Promise.resolve([request, files])
      if (!hasWarned) emitWarning(WARNING, { code: 'LEASTWISE_SHARE' })
      hasWarned = true
      const remove = async (): Promise<void> =>
        await removeAs(user, count(user, -1) === 0 ? REMOVE_ALL_OWN : REMOVE, directory)
      const release = async (): Promise<void> => await inTurn(remove).finally(files.release)
      return [withHomeIn(directory, request, user), { ...files, release }]
    })
}
