// Kills all processes of a task's Unix user when the task ends, also those that have left its process group.
//
// A small shell process, the keeper, does the killing, so that it also happens if the worker is killed. `isDrawn` says
// that a user id is from the range that only tasks use.

import { findProgram } from '../isolation/system-programs.ts'
import { isDrawn } from '../isolation/task-user.ts'
import { type LatestEnd, startKeeper, watchFunctions } from './process-watch.ts'
import { endProcessesOf, systemProcesses } from './task-processes.ts'

/**
 * This script waits until it reads a line, or until this process has ended. It then becomes the task's user, and kills
 * every process that it may signal. The kernel does that in one step, so no process escapes by forking, and the
 * processes of other users are protected. The script accepts only user ids from 2,000,000,000 up, which no system
 * account or person has.
 *
 * Its arguments are the path of `setpriv`, the user id, and the path of `sh`. `watchFunctions` defines `outlast`, which
 * waits for the end of this process.
 */
const keeperScript = (end: LatestEnd): string => `test "$2" -ge 2000000000 || exit 1
${watchFunctions()}
read -r over || ${end === 'thread' ? ':' : 'outlast'}
exec "$1" --reuid="$2" --regid="$2" --clear-groups "$3" -c 'test "$(id -u)" = "$1" && kill -KILL -1' sh "$2"`

/**
 * Returns the command line of a helper that kills all processes of the user `uid`. The helper does so when it reads a
 * line from its input, or when this process ends.
 */
export function userEndCommand(
  uid: number,
  setpriv: string,
  sh: string,
  end: LatestEnd = 'process',
): readonly [string, readonly string[]] {
  if (!isDrawn(uid)) throw new RangeError('expected a uid that was allocated for a task')
  return [sh, ['-c', keeperScript(end), 'sh', setpriv, String(uid), sh]]
}

/**
 * Returns a function that kills all processes of a task's user. They are also killed when this process ends, even if it
 * is killed itself.
 *
 * @throws RangeError if `uid` is not from {@link drawTaskUser}.
 */
export function endUserLater(uid: number, end?: LatestEnd): () => Promise<void> {
  const keeper = startKeeper(...userEndCommand(uid, findProgram('setpriv') ?? '', findProgram('sh') ?? '', end))
  const keeperEnded = new Promise((resolve) => {
    keeper.once('exit', resolve).once('error', resolve)
  })
  return async () => {
    // The keeper does not keep Node running by default. Now Node must wait for its exit.
    keeper.ref()
    keeper.stdin?.end('\n')
    await keeperEnded
  }
}

/** Like {@link endUserLater}, but the returned function also waits until the processes are gone. */
export function holdUser(uid: number, latestEnd?: LatestEnd): () => Promise<void> {
  const end = endUserLater(uid, latestEnd)
  return async () => {
    await end()
    // The keeper only sends the signal, and may have failed. This call kills what is left, and waits until it is gone.
    await endProcessesOf(systemProcesses, uid)
  }
}

interface SharedUser {
  /** The number of tasks that hold this user. */
  taskCount: number
  readonly end: () => Promise<void>
  /** Set while the processes of the user are being ended. */
  ending: Promise<void> | null
}

const sharedUsers = new Map<number, SharedUser>()

const endingOf = (uid: number): Promise<void> | null => sharedUsers.get(uid)?.ending ?? null

/**
 * Like {@link holdUser}, for a user that several tasks share. The processes are killed when the last task has called
 * its returned function. While they are being killed, a new call waits, because its task would be killed too.
 */
export async function holdSharedUser(uid: number, latestEnd?: LatestEnd): Promise<() => Promise<void>> {
  while (endingOf(uid) !== null) await endingOf(uid)
  const user = sharedUsers.getOrInsertComputed(uid, () => ({
    taskCount: 0,
    end: holdUser(uid, latestEnd),
    ending: null,
  }))
  user.taskCount += 1
  let isHeld = true
  return async () => {
    if (isHeld) user.taskCount -= 1
    isHeld = false
    if (user.taskCount > 0) return
    user.ending ??= user.end().finally(() => sharedUsers.delete(uid))
    await user.ending
  }
}
