// A set is a directory with one version of all files of a task. An update swaps the link to the current set.
// This file takes the old values out of a former set. A program may still have that set open, for example as
// its working directory. So the set stays, and each of its names leads to the current value.
//
// `freeSet` turns the names into links, and overwrites the old values. The set is then free for reuse. A program that
// still has an old file open would read zeros, so a caller has two other choices:
// - It calls `redirectSet` first. That only turns the names into links, and keeps the old values under reserved names
//   such as `..0`. A later `freeSet` wipes them.
// - It gives `unlinkOnly` to `freeSet`. Nothing is overwritten, and an open file keeps its value until it is closed.
//
// The links are symbolic. Replacing a hard link would give a watcher of the current file an event just before the next
// swap, and chokidar 3 could then drop the real event as a repetition. `COMING_LINK` is the temporary name of a new
// link.

import { linkSync, readdirSync, renameSync, symlinkSync, unlinkSync } from 'node:fs'
import { inTurns } from './in-turns.ts'
import { COMING_LINK, CURRENT_SET, isReservedName, removeIfPresent, type SetWork, whileWritable } from './task-sets.ts'
import { overwrite } from './wipe-directory.ts'

/** What a step reports to `inTurns` if it writes no new value. */
const NO_BYTES = 0

const listFiles = (setPath: string): readonly string[] =>
  readdirSync(setPath, { withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => entry.name)

/** Atomically replaces a file of a former set with a link to the current file of the same name. */
function linkToCurrent(setPath: string, name: string): void {
  symlinkSync(`../${CURRENT_SET}/${name}`, `${setPath}/${COMING_LINK}`)
  renameSync(`${setPath}/${COMING_LINK}`, `${setPath}/${name}`)
}

/** Adds and removes links in former sets, so that each has the same names as the current set. */
async function followNames({ directory, sets, mayGoOn }: SetWork, formerSets: readonly string[]): Promise<void> {
  for (const formerSet of formerSets)
    await whileWritable(`${directory}/${formerSet}`, sets.owner, async (setPath) => {
      const entries = readdirSync(setPath, { withFileTypes: true })
      const staleLinks = entries.filter((entry) => entry.isSymbolicLink() && !sets.names.has(entry.name))
      for (const { name } of staleLinks) removeIfPresent(`${setPath}/${name}`)
      const presentNames = new Set(entries.map(({ name }) => name))
      const missingNames = [...sets.names].filter((name) => !presentNames.has(name))
      await inTurns(missingNames, mayGoOn, (name) => {
        symlinkSync(`../${CURRENT_SET}/${name}`, `${setPath}/${name}`)
        return NO_BYTES
      })
    })
}

/**
 * Makes the files of a former set, and of all earlier sets, link to the current files. The old values remain under
 * reserved names, until {@link freeSet} wipes them.
 */
export async function redirectSet(work: SetWork, formerSet: string): Promise<void> {
  const { directory, sets, mayGoOn } = work
  await whileWritable(`${directory}/${formerSet}`, sets.owner, async (setPath) => {
    const names = listFiles(setPath).filter((name) => !isReservedName(name))
    await inTurns(names.entries(), mayGoOn, ([index, name]) => {
      // This second name keeps the old value reachable, so that `freeSet` can overwrite it later.
      linkSync(`${setPath}/${name}`, `${setPath}/..${index}`)
      linkToCurrent(setPath, name)
      return NO_BYTES
    })
  })
  sets.redirected.add(formerSet)
  await followNames(work, [...sets.redirected, ...sets.free])
}

/** Unlinks the file of an old value. A reserved name is removed, and any other becomes a link to the current value. */
function unlinkValue(setPath: string, name: string): void {
  if (isReservedName(name)) {
    unlinkSync(`${setPath}/${name}`)
    return
  }
  try {
    linkToCurrent(setPath, name)
  } catch {
    // If there is no room for a link, remove the file anyway.
    removeIfPresent(`${setPath}/${COMING_LINK}`)
    removeIfPresent(`${setPath}/${name}`)
  }
}

/** Wipes the values of a former set, or only unlinks them. Its files become symbolic links to the current files. */
export async function freeSet(
  work: SetWork,
  formerSet: string,
  { unlinkOnly }: { readonly unlinkOnly: boolean },
): Promise<void> {
  const { directory, sets, mayGoOn } = work
  await whileWritable(`${directory}/${formerSet}`, sets.owner, async (setPath) => {
    // After a half-finished `redirectSet`, a value has both a visible and a reserved name. The visible name goes first,
    // so that no reader opens zeros.
    const names = listFiles(setPath)
    const visibleNames = names.filter((name) => !isReservedName(name))
    const reservedNames = names.filter(isReservedName)
    removeIfPresent(`${setPath}/${COMING_LINK}`)
    await inTurns([...visibleNames, ...reservedNames], mayGoOn, (name) => {
      if (unlinkOnly) unlinkValue(setPath, name)
      else overwrite(`${setPath}/${name}`, { removeName: () => unlinkValue(setPath, name) })
      return NO_BYTES
    })
  })
  sets.redirected.delete(formerSet)
  sets.free.push(formerSet)
  // The values are wiped, so a failure here is ignored. The next call of `freeSet` adds any missing link.
  await followNames(work, sets.free).catch(() => undefined)
}
