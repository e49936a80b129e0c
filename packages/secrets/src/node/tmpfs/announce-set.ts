// Tells file watchers of an exchange. A watch on `..data` stays with the set to which that link pointed at its start.
// If that set was reused, its events came before the new values could be read. So after the swap, each set gets an
// event for each file.

import { lutimesSync, readdirSync, renameSync } from 'node:fs'
import type { SecretFile } from '../../secret-file.ts'
import { inTurns } from './in-turns.ts'
import { COMING_FILE, removeIfPresent, type SetWork, whileOpen, whileWritable } from './task-sets.ts'
import { writeSecretFile } from './write-secret-file.ts'

/** Renames a second copy over each current file. The first copy is unlinked, so nothing can overwrite it later. */
async function rewriteCurrentFiles({ directory, sets, mayGoOn }: SetWork, files: readonly SecretFile[]): Promise<void> {
  await whileWritable(directory, sets.owner, async (taskPath) => {
    // The copy is written outside the set, so that a program that lists its secrets finds no temporary file.
    const copyPath = `${taskPath}/${COMING_FILE}`
    try {
      await whileWritable(`${taskPath}/${sets.current}`, sets.owner, async (setPath) => {
        await inTurns(files, mayGoOn, (file) => {
          writeSecretFile(taskPath, file, COMING_FILE)
          renameSync(copyPath, `${setPath}/${file.name}`)
          return file.value.sizeBytes
        })
      })
    } finally {
      removeIfPresent(copyPath)
    }
  })
}

async function touchFiles({ directory, mayGoOn }: SetWork, setName: string): Promise<void> {
  mayGoOn()
  const now = new Date()
  await whileOpen(`${directory}/${setName}`, async (setPath) => {
    await inTurns(readdirSync(setPath), mayGoOn, (name) => {
      lutimesSync(`${setPath}/${name}`, now, now)
      return 0
    })
  })
}

/**
 * Gives the watchers of each set an event. Call it before the mode of the former set changes: chokidar 6 takes that
 * change for a removal, and misses the events that follow.
 *
 * @param rewritableFiles - The current files, if they may be replaced. Some watchers ignore a file that is only touched.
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
