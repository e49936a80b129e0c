// The second half of an exchange: it tells the file watchers, and then takes the old values out of the former set. A
// program may still have that set open, for example as its working directory. So the set stays, and each of its names
// leads to the current value. `task-sets.ts` explains the sets.
//
// `freeSet` turns the names into links, and overwrites the old values. The set is then free for reuse. A program that
// still has an old file open would read zeros, so a caller has two other choices:
// - It calls `redirectSet` first. That only turns the names into links, and keeps the old values under reserved names
//   such as `..0`. A later `freeSet` wipes them.
// - It gives `unlinkOnly` to `freeSet`. Nothing is overwritten, and an open file keeps its value until it is closed.
//
// The links are symbolic. Replacing a hard link would give a watcher of the current file an event just before the next
// swap, and chokidar 3 could then drop the real event as a repetition.

import { linkSync, readdirSync, renameSync, symlinkSync, unlinkSync } from 'node:fs'
import type { SecretFile } from '../../ports.ts'
import { announceSet } from './announce-set.ts'
import { inTurns } from './in-turns.ts'
import {
  COMING_LINK,
  CURRENT_SET,
  isReservedName,
  removeIfPresent,
  type SetWork,
  type TaskSets,
  whileWritable,
} from './task-sets.ts'
import { overwrite } from './wipe-directory.ts'

interface RetireOptions {
  /** Only redirects the paths to the new values. A later call wipes the old values. */
  readonly keepOpenFiles: boolean
  /** Does not overwrite the old values, so that a program can finish reading them. */
  readonly unlinkOnly: boolean
}

/** Retires a former set. It can be repeated after a failure, and does nothing once the old values are gone. */
type RetireSet = (work: SetWork, options: RetireOptions) => Promise<void>

/** Call this directly after the exchange that has replaced `formerSet` by `newFiles`. */
export function prepareRetirement(sets: TaskSets, formerSet: string, newFiles: readonly SecretFile[]): RetireSet {
  const namesAfterExchange = sets.names
  let isAnnounced = false
  let isWiped = false
  return async (work, { keepOpenFiles, unlinkOnly }) => {
    if (isWiped) return
    if (!isAnnounced) {
      // Each exchange stores a new object in `names`, so this shows whether a later exchange has happened.
      const areNewFilesCurrent = sets.names === namesAfterExchange
      // Some watchers notice only a file that is written again. The first copy of such a file is unlinked, and never
      // overwritten. So the new files are written again only with `unlinkOnly`, by which the caller accepts that.
      const rewritableFiles = unlinkOnly && areNewFilesCurrent ? newFiles : null
      // A failure of these events must not keep an old value.
      await announceSet(work, formerSet, rewritableFiles).catch(() => undefined)
      isAnnounced = true
      // This throws if the operation must stop. The `catch` above may have swallowed the same error.
      work.mayGoOn()
    }
    if (keepOpenFiles) {
      await redirectSet(work, formerSet)
      return
    }
    await freeSet(work, formerSet, { unlinkOnly })
    isWiped = true
  }
}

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
      })
    })
}

/**
 * Makes the files of a former set, and of all earlier sets, link to the current files. The old values remain under
 * reserved names, until {@link freeSet} wipes them.
 */
async function redirectSet(work: SetWork, formerSet: string): Promise<void> {
  const { directory, sets, mayGoOn } = work
  await whileWritable(`${directory}/${formerSet}`, sets.owner, async (setPath) => {
    const names = listFiles(setPath).filter((name) => !isReservedName(name))
    await inTurns(names.entries(), mayGoOn, ([index, name]) => {
      // This second name keeps the old value reachable, so that `freeSet` can overwrite it later.
      linkSync(`${setPath}/${name}`, `${setPath}/..${index}`)
      linkToCurrent(setPath, name)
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
    })
  })
  sets.redirected.delete(formerSet)
  sets.free.push(formerSet)
  // The values are wiped, so a failure here is ignored. The next call of `freeSet` adds any missing link.
  await followNames(work, sets.free).catch(() => undefined)
}
