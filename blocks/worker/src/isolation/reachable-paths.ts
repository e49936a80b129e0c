// Refuses the paths that a program in the open view, or with its own user, could not reach. It would only fail with an
// exit code, so these checks exist to name the cause. They protect nothing: the kernel checks each access.

import { existsSync, type Stats, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { hideCredentials } from '@leastwise/base'
import { commandCandidates } from './inheritance.ts'
import type { IsolationRequest } from './isolation-request.ts'
import { isWithin, locate } from './paths.ts'
import { SHAREABLE_DIRECTORIES } from './temporary-directories.ts'
import type { TaskUser } from './view.ts'

const OWNER_ENTERS = 0o100
const GROUP_ENTERS = 0o010
const OTHERS_ENTER = 0o001

export class UnreachablePathError extends RangeError {}

/** Returns the directory of `covered` that contains a path, or the target of its links. */
function findCover(path: string, covered: readonly string[]): string | undefined {
  const { real } = locate(path)
  return covered.find((directory) => {
    const names = [directory, locate(directory).real]
    return isWithin(path, names) || isWithin(real, names)
  })
}

function coveredError(what: string, cover: string): UnreachablePathError {
  const remedy = SHAREABLE_DIRECTORIES.includes(cover) ? `add '${cover}' to share, or choose` : 'choose'
  return new UnreachablePathError(
    `${what} is in ${cover}, and each program has its own ${cover}; ${remedy} another place, such as /srv`,
  )
}

/** @param covered - The temporary directories of which the program gets its own. */
export function checkUncovered(option: string, path: string, covered: readonly string[]): void {
  const cover = findCover(path, covered)
  if (cover !== undefined) throw coveredError(`${option} ${hideCredentials(path)}`, cover)
}

export function checkUncoveredCommand(
  { command, env }: IsolationRequest,
  cwd: string,
  covered: readonly string[],
): void {
  const found = commandCandidates({ command, cwd, env }).filter((path) => existsSync(path))
  const covers = found.map((path) => findCover(path, covered))
  const [cover] = covers
  // The command is not quoted. A whole command line in its place may have a secret.
  if (cover !== undefined && !covers.includes(undefined)) throw coveredError('the command', cover)
}

function permissionToEnter({ uid, gid }: Stats, user: TaskUser): number {
  if (uid === user.uid) return OWNER_ENTERS
  if (gid === user.gid) return GROUP_ENTERS
  return OTHERS_ENTER
}

/** Returns a directory that keeps the user from entering the real path `directory`, if there is one. */
function findClosedDirectory(directory: string, user: TaskUser): string | undefined {
  for (let path = directory; path !== '/'; path = dirname(path)) {
    const stats = statSync(path, { throwIfNoEntry: false })
    if (stats !== undefined && (stats.mode & permissionToEnter(stats, user)) === 0) return path
  }
  return undefined
}

/** Returns the real path of `cwd`, which the user can enter. */
export function checkEnterable(cwd: string, user: TaskUser): string {
  const { real } = locate(cwd)
  const closed = findClosedDirectory(real, user)
  if (closed === undefined) return real
  throw new UnreachablePathError(
    `under root, a program enters cwd as its own user, who cannot pass ${hideCredentials(closed)}; choose another cwd`,
  )
}
