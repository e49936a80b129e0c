import {
  closeSync,
  fchmodSync,
  linkSync,
  lutimesSync,
  mkdirSync,
  readdirSync,
  renameSync,
  symlinkSync,
  unlinkSync,
} from 'node:fs'
import { SecretsError } from '../../errors.ts'
import { MAX_TARGET_BYTES } from '../../reference.ts'
import type { FileOwner, SecretFile } from '../../secret-file.ts'
import { systemCode } from '../system-error.ts'
import { anchorOf, openInside } from './anchor.ts'
import { inTurns } from './in-turns.ts'
import { overwrite } from './wipe-directory.ts'
import { giveTo, makeDirectory, writeFiles, writeSecretFile } from './write-secret-file.ts'

/**
 * The name of the link to the current set of files, as in a Kubernetes volume. `db` links to `..data/db`, and `..data`
 * links to the directory of one complete set. A reader that opens it once keeps that set.
 */
export const CURRENT_SET = '..data'
/** The temporary names of a new file and a new link, before they are renamed over the old ones. */
const COMING_FILE = '..file'
const COMING_LINK = '..link'
const FIRST_SET = '..1'
const RESERVED = /^\.\.(?:data|file|link|\d+)$/
const OWNER_CHANGES = 0o300

/**
 * The worker's record of the sets of files in a task's directory. It is kept in memory, because the task could tamper
 * with the directory.
 */
export interface TaskSets {
  readonly owner: FileOwner
  names: ReadonlySet<string>
  current: string
  /**
   * Former sets whose values are wiped. Their files are links to the current files. These directories are reused and
   * not removed, so that a reader that still has one open finds all files in it.
   */
  readonly free: string[]
  /** Former sets whose files link to the current ones, and whose old values still exist under reserved names. */
  readonly redirected: Set<string>
  /** The number of set directories that exist. */
  count: number
}

/** Removes a file or a link if it exists. `rmSync` would not remove a dangling link. */
function remove(path: string): void {
  try {
    unlinkSync(path)
  } catch (error) {
    if (systemCode(error) !== 'ENOENT') throw error
  }
}

const namesOf = (files: readonly SecretFile[]): ReadonlySet<string> => new Set(files.map(({ name }) => name))

/**
 * Checks that no file has a name that is reserved for the links and sets of the directory.
 *
 * @throws {@link SecretsError} `REFERENCE_INVALID` if one has.
 */
export function checkSetNames(files: readonly Pick<SecretFile, 'name'>[]): void {
  const reserved = files.find(({ name }) => RESERVED.test(name))
  if (reserved !== undefined)
    throw new SecretsError(
      'REFERENCE_INVALID',
      `the file "${reserved.name.slice(0, MAX_TARGET_BYTES)}": the names ..data, ..file, ..link, and .. with a number belong to the directory of the secrets; choose another target`,
    )
}

/**
 * Makes a read-only directory writable while `change` runs. `change` gets a path through the open descriptor, so it
 * works on the same directory even if that is renamed.
 */
async function changing(path: string, owner: FileOwner, change: (anchor: string) => Promise<void>): Promise<void> {
  const descriptor = openInside(path)
  try {
    fchmodSync(descriptor, owner.mode | OWNER_CHANGES)
    await change(anchorOf(descriptor, path))
    giveTo(descriptor, owner)
  } finally {
    try {
      fchmodSync(descriptor, owner.mode)
    } finally {
      closeSync(descriptor)
    }
  }
}

/** Writes the first set of files into the new directory of a task, and creates the links to it. */
export async function makeSets(
  directory: string,
  owner: FileOwner,
  files: readonly SecretFile[],
  mayGoOn: () => void,
): Promise<TaskSets> {
  await makeDirectory(`${directory}/${FIRST_SET}`, owner, async (set) => {
    await writeFiles(set, files, mayGoOn)
  })
  await inTurns(files, mayGoOn, ({ name }) => {
    symlinkSync(`${CURRENT_SET}/${name}`, `${directory}/${name}`)
    return 0
  })
  symlinkSync(FIRST_SET, `${directory}/${CURRENT_SET}`)
  return { owner, names: namesOf(files), current: FIRST_SET, free: [], redirected: new Set(), count: 1 }
}

/** Writes the files of a set that is not the current set yet. */
async function fill(path: string, owner: FileOwner, files: readonly SecretFile[], mayGoOn: () => void): Promise<void> {
  await changing(path, owner, async (set) => {
    await inTurns(files, mayGoOn, (file) => {
      writeSecretFile(set, file, COMING_FILE)
      renameSync(`${set}/${COMING_FILE}`, `${set}/${file.name}`)
      return file.value.sizeBytes
    })
    const names = namesOf(files)
    for (const name of readdirSync(set)) if (!names.has(name)) unlinkSync(`${set}/${name}`)
  })
}

/** Atomically replaces a file of a former set with a link to the current file of the same name. */
function leadToCurrent(set: string, name: string): void {
  symlinkSync(`../${CURRENT_SET}/${name}`, `${set}/${COMING_LINK}`)
  renameSync(`${set}/${COMING_LINK}`, `${set}/${name}`)
}

/**
 * Adds and removes links in a former set, so that it has the same names as the current set. A program may still have
 * the former set as its working directory.
 */
async function followNames(set: string, { names }: TaskSets, mayGoOn: () => void): Promise<void> {
  const entries = readdirSync(set, { withFileTypes: true })
  for (const entry of entries) if (entry.isSymbolicLink() && !names.has(entry.name)) remove(`${set}/${entry.name}`)
  const there = new Set(entries.map(({ name }) => name))
  await inTurns(
    [...names].filter((name) => !there.has(name)),
    mayGoOn,
    (name) => {
      symlinkSync(`../${CURRENT_SET}/${name}`, `${set}/${name}`)
      return 0
    },
  )
}

/**
 * Makes the files of a former set, and of all earlier sets, link to the current files. The old values remain until
 * {@link freeSet} wipes them.
 */
export async function redirectSet(directory: string, sets: TaskSets, name: string, mayGoOn: () => void): Promise<void> {
  await changing(`${directory}/${name}`, sets.owner, async (set) => {
    const values = readdirSync(set, { withFileTypes: true }).filter((one) => one.isFile() && !RESERVED.test(one.name))
    await inTurns([...values.entries()], mayGoOn, ([at, entry]) => {
      linkSync(`${set}/${entry.name}`, `${set}/..${at}`)
      leadToCurrent(set, entry.name)
      return 0
    })
  })
  sets.redirected.add(name)
  await followAll(directory, sets, [...sets.redirected, ...sets.free], mayGoOn)
}

async function followAll(
  directory: string,
  sets: TaskSets,
  formers: readonly string[],
  mayGoOn: () => void,
): Promise<void> {
  for (const former of formers)
    await changing(`${directory}/${former}`, sets.owner, async (set) => {
      await followNames(set, sets, mayGoOn)
    })
}

/** Wipes the values of a former set, and replaces its files by links to the current files. */
export async function freeSet(
  directory: string,
  sets: TaskSets,
  name: string,
  mayGoOn: () => void,
  unlinkOnly = false,
): Promise<void> {
  await changing(`${directory}/${name}`, sets.owner, async (set) => {
    // After a half-finished `redirectSet`, a value has both its own name and a reserved name. Remove its own name
    // first.
    const values = readdirSync(set, { withFileTypes: true })
      .filter((entry) => entry.isFile())
      .sort((a, b) => Number(RESERVED.test(a.name)) - Number(RESERVED.test(b.name)))
    remove(`${set}/${COMING_LINK}`)
    await inTurns(values, mayGoOn, (entry) => {
      const path = `${set}/${entry.name}`
      const link = `${set}/${COMING_LINK}`
      const away = (): void => {
        if (RESERVED.test(entry.name)) {
          unlinkSync(path)
          return
        }
        try {
          leadToCurrent(set, entry.name)
        } catch {
          // If there is no room for a link, remove the file anyway.
          remove(link)
          remove(path)
        }
      }
      if (unlinkOnly) away()
      else overwrite(path, { away })
      return 0
    })
  })
  sets.redirected.delete(name)
  sets.free.push(name)
  // The values are wiped, so a failure here is ignored. The next call of `freeSet` adds any missing link.
  await followAll(directory, sets, sets.free, mayGoOn).catch(() => undefined)
}

/**
 * Replaces each current file by a copy, and does not overwrite the original. A watch on `..data` stays with the set of
 * its time. If that set was reused, the watch has got its events before the new values could be read.
 */
async function renewFiles(
  directory: string,
  sets: TaskSets,
  files: readonly SecretFile[],
  mayGoOn: () => void,
): Promise<void> {
  await changing(directory, sets.owner, async (task) => {
    await changing(`${task}/${sets.current}`, sets.owner, async (set) => {
      await inTurns(files, mayGoOn, (file) => {
        // A program that lists the current set must find no temporary file.
        writeSecretFile(task, file, COMING_FILE)
        renameSync(`${task}/${COMING_FILE}`, `${set}/${file.name}`)
        return file.value.sizeBytes
      })
    }).finally(() => remove(`${task}/${COMING_FILE}`))
  })
}

/** Tells the watchers of a set. Call it before the set's mode changes: chokidar 6 takes that for a removal, and leaves. */
async function touchFiles(path: string, mayGoOn: () => void): Promise<void> {
  const descriptor = openInside(path)
  try {
    const set = anchorOf(descriptor, path)
    const now = new Date()
    await inTurns(readdirSync(set), mayGoOn, (name) => {
      lutimesSync(`${set}/${name}`, now, now)
      return 0
    })
  } finally {
    closeSync(descriptor)
  }
}

/**
 * Gives the watchers of each set an event, now that the new values can be read.
 *
 * @param files - The current files, if they may be replaced. Some watchers ignore a changed time.
 */
export async function announceSet(
  directory: string,
  sets: TaskSets,
  former: string,
  files: readonly SecretFile[] | null,
  mayGoOn: () => void,
): Promise<void> {
  const touch = async (name = sets.current): Promise<void> => await touchFiles(`${directory}/${name}`, mayGoOn)
  await (files === null ? touch() : renewFiles(directory, sets, files, mayGoOn).catch(async () => await touch()))
  for (const name of [former, ...sets.redirected, ...sets.free]) await touch(name)
}

/**
 * Replaces all files of a task atomically. If it fails before that step, the former files stay.
 *
 * @returns The name of the former set, whose values are not wiped yet.
 */
export async function exchangeSets(
  directory: string,
  sets: TaskSets,
  files: readonly SecretFile[],
  mayGoOn: () => void,
): Promise<string> {
  const former = sets.current
  const names = namesOf(files)
  const change = changing(directory, sets.owner, async (task) => {
    const next = sets.free.pop() ?? `..${sets.count + 1}`
    const links: string[] = []
    try {
      if (next === `..${sets.count + 1}`) {
        mkdirSync(`${task}/${next}`, 0o700)
        sets.count += 1
      }
      await fill(`${task}/${next}`, sets.owner, files, mayGoOn)
      const added = [...names].filter((name) => !sets.names.has(name))
      await inTurns(added, mayGoOn, (name) => {
        // This link is dangling until the new set becomes the current set.
        symlinkSync(`${CURRENT_SET}/${name}`, `${task}/${name}`)
        links.push(name)
        return 0
      })
      symlinkSync(next, `${task}/${COMING_LINK}`)
      links.push(COMING_LINK)
      renameSync(`${task}/${COMING_LINK}`, `${task}/${CURRENT_SET}`)
    } catch (error) {
      for (const name of links) remove(`${task}/${name}`)
      await freeSet(task, sets, next, () => undefined).catch(() => undefined)
      throw error
    }
    const gone = [...sets.names].filter((name) => !names.has(name))
    sets.current = next
    sets.names = names
    for (const name of gone) remove(`${task}/${name}`)
  })
  await change.catch((error: unknown) => {
    // The new set is in place. The next exchange, or the wiping of the directory, repeats the steps that failed after
    // that.
    if (sets.current === former) throw error
  })
  return former
}
