// Replaces the files of a task. One rename makes a complete new set current, so no reader mixes old and new values.
// `task-sets.ts` explains the sets.

import { readdirSync, renameSync, symlinkSync, unlinkSync } from 'node:fs'
import type { SecretFile } from '../../ports.ts'
import { freeSet } from './former-sets.ts'
import { inTurns, writeInTurns } from './in-turns.ts'
import {
  COMING_FILE,
  COMING_LINK,
  CURRENT_SET,
  makeEmptySet,
  namesOf,
  removeIfPresent,
  type SetWork,
  whileWritable,
  writeComingFile,
} from './task-sets.ts'

/** Returns the name of a free set, or of a new one. */
function takeSet({ directory, sets }: SetWork): string {
  const reusedSet = sets.free.pop()
  if (reusedSet !== undefined) return reusedSet
  const newSet = `..${sets.count + 1}`
  makeEmptySet(directory, newSet, sets.owner)
  sets.count += 1
  return newSet
}

/** Writes the files of a set that is not the current set yet. */
async function fillSet(
  { directory, sets, mayGoOn }: SetWork,
  setName: string,
  files: readonly SecretFile[],
): Promise<void> {
  await whileWritable(`${directory}/${setName}`, sets.owner, async (setPath) => {
    await writeInTurns(files, mayGoOn, (file) => {
      writeComingFile(directory, setPath, file)
      renameSync(`${setPath}/${COMING_FILE}`, `${setPath}/${file.name}`)
    })
    // A reused set may still have links for files that the task no longer gets.
    const names = namesOf(files)
    for (const name of readdirSync(setPath)) if (!names.has(name)) unlinkSync(`${setPath}/${name}`)
  })
}

/** Fills another set, and links `..data` to that set. Returns its name. After a failure, the new values are removed. */
async function switchToNewSet(work: SetWork, files: readonly SecretFile[]): Promise<string> {
  const { directory, sets, mayGoOn } = work
  const nextSet = takeSet(work)
  const newLinks: string[] = []
  try {
    await fillSet(work, nextSet, files)
    const addedFiles = files.filter(({ name }) => !sets.names.has(name))
    await inTurns(addedFiles, mayGoOn, ({ name }) => {
      // This link is dangling until the new set becomes the current set.
      symlinkSync(`${CURRENT_SET}/${name}`, `${directory}/${name}`)
      newLinks.push(name)
    })
    symlinkSync(nextSet, `${directory}/${COMING_LINK}`)
    newLinks.push(COMING_LINK)
    renameSync(`${directory}/${COMING_LINK}`, `${directory}/${CURRENT_SET}`)
    return nextSet
  } catch (error) {
    for (const name of newLinks) removeIfPresent(`${directory}/${name}`)
    // The new values must be wiped also if the work was stopped.
    const unstoppableWork = { ...work, mayGoOn: () => undefined }
    await freeSet(unstoppableWork, nextSet, { unlinkOnly: false }).catch(() => undefined)
    throw error
  }
}

/**
 * Replaces all files of a task atomically. If it fails before that step, the former files stay.
 *
 * @returns The name of the former set, whose values are not wiped yet.
 */
export async function exchangeSets(work: SetWork, files: readonly SecretFile[]): Promise<string> {
  const { sets } = work
  const formerSet = sets.current
  const formerNames = sets.names
  try {
    await whileWritable(work.directory, sets.owner, async (directory) => {
      sets.current = await switchToNewSet({ ...work, directory }, files)
      sets.names = namesOf(files)
      for (const name of formerNames) if (!sets.names.has(name)) removeIfPresent(`${directory}/${name}`)
    })
  } catch (error) {
    // Once the new set is in place, the next exchange or the wiping of the directory repeats the failed steps.
    if (sets.current === formerSet) throw error
  }
  return formerSet
}
