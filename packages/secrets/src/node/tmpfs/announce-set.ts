// Tells file watchers that the files of a task have changed. `task-sets.ts` explains the sets.
//
// The last step of an exchange is the swap, which points the link `..data` to another set. A watcher, such as the
// library chokidar, can miss the swap in two ways:
//
// - A watch on `..data` stays with the set that was current when the watch began. That may be a former set by now.
// - If an exchange reuses the watched set, the events come during the filling, before `..data` leads to the new values.
//
// So after the swap, `announceSet` gives each file of each set an event, also in the redirected and the free sets.

import { closeSync, fchmodSync, fstatSync, lutimesSync, openSync, readdirSync, renameSync } from 'node:fs'
import type { SecretFile } from '../../ports.ts'
import { checkDevice, deviceAbove, OPEN_FOR_READING, whileOpen } from './anchor.ts'
import { inTurns, writeInTurns } from './in-turns.ts'
import { isInPlace } from './placed-files.ts'
import { COMING_FILE, removeIfPresent, type SetWork, whileWritable, writeComingFile } from './task-sets.ts'

/** The time until {@link remindWatchers}. chokidar 3 drops the events of a file for 5 ms after the first one. */
export const REMINDER_DELAY_MS = 25

/**
 * Gives a file an event by setting its times. The time of access is 1 ms after the time of modification.
 *
 * Without that gap, chokidar takes any later event of the file for a change. After such a false change just before the
 * next swap, chokidar would drop the real change as a repetition.
 */
function touch(path: string): void {
  const now = Date.now()
  lutimesSync(path, new Date(now + 1), new Date(now))
}

/**
 * Renames a second copy over each current file, for watchers that ignore a file that is only touched. This has a cost:
 * the first copy is only unlinked, so a later wipe cannot overwrite its bytes.
 */
async function rewriteCurrentFiles({ directory, sets, mayGoOn }: SetWork, files: readonly SecretFile[]): Promise<void> {
  await whileWritable(directory, sets.owner, async (taskPath) => {
    // The copy is written outside the set, so that a program that lists its secrets finds no temporary file.
    const copyPath = `${taskPath}/${COMING_FILE}`
    try {
      await whileWritable(`${taskPath}/${sets.current}`, sets.owner, async (setPath) => {
        await writeInTurns(files, mayGoOn, (file) => {
          const path = `${setPath}/${file.name}`
          // The caller owns the value, and may have overwritten its bytes since the exchange. So the value is written
          // again only if it still equals the file.
          if (isInPlace(setPath, file)) {
            writeComingFile(taskPath, taskPath, file)
            touch(copyPath)
            renameSync(copyPath, path)
          } else touch(path)
        })
      })
    } finally {
      removeIfPresent(copyPath)
    }
  })
}

async function touchFiles({ directory, mayGoOn }: SetWork, setName: string): Promise<void> {
  mayGoOn()
  await whileOpen(`${directory}/${setName}`, async (setPath) => {
    await inTurns(readdirSync(setPath), mayGoOn, (name) => touch(`${setPath}/${name}`))
  })
}

/**
 * Gives the watchers of each set an event. Call it before the mode of the former set changes: chokidar 6 takes that
 * change for a removal, and misses the events that follow.
 *
 * @param rewritableFiles - The current files, if they may be replaced. With null, they are only touched.
 */
export async function announceSet(
  work: SetWork,
  formerSet: string,
  rewritableFiles: readonly SecretFile[] | null,
): Promise<void> {
  const { sets } = work
  const touchCurrentFiles = async (): Promise<void> => await touchFiles(work, sets.current)
  if (rewritableFiles === null) await touchCurrentFiles()
  // A full tmpfs has no room for the second copy.
  else await rewriteCurrentFiles(work, rewritableFiles).catch(touchCurrentFiles)
  for (const setName of [formerSet, ...sets.redirected, ...sets.free]) await touchFiles(work, setName)
}

/**
 * Gives each current file one more event, for a watcher that throttles. Such a watcher may have reacted to the filling
 * of a reused set, and dropped the events after the swap.
 *
 * The event comes from a `chmod` to the mode that the file already has. The time of modification stays the same, so a
 * watcher that compares times does not reload twice.
 */
export async function remindWatchers({ directory, sets, mayGoOn }: SetWork): Promise<void> {
  const device = deviceAbove(directory)
  await whileOpen(`${directory}/${sets.current}`, async (setPath) => {
    await inTurns(sets.names, mayGoOn, (fileName) => {
      const descriptor = openSync(`${setPath}/${fileName}`, OPEN_FOR_READING)
      try {
        const stats = fstatSync(descriptor)
        checkDevice(stats, device)
        fchmodSync(descriptor, stats.mode)
      } finally {
        closeSync(descriptor)
      }
    })
  })
}
