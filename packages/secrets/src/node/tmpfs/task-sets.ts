// The layout of a task's directory, which lets all of its files change in one step, as in a Kubernetes volume:
//
//   db -> ..data/db    one link for each file
//   ..data -> ..2      the link to the current set
//   ..1, ..2           the sets: directories that each have all files
//
// An exchange fills another set, and points `..data` to it. The former set is then *redirected*: its files become links
// to the current files. After its old values are wiped, that set is *free* for a later exchange.
//
// A task may own this directory, and replace any path in it. So the worker changes a set only through an open descriptor.

import { randomUUID } from 'node:crypto'
import { closeSync, fchmodSync, mkdirSync, renameSync, rmdirSync, symlinkSync, unlinkSync } from 'node:fs'
import { SecretsError } from '../../errors.ts'
import type { FileOwner, SecretFile } from '../../ports.ts'
import { MAX_TARGET_BYTES } from '../../reference.ts'
import { systemCode } from '../system-error.ts'
import { openInside, whileOpen } from './anchor.ts'
import { inTurns } from './in-turns.ts'
import { giveTo, makeDirectory, writeFiles, writeSecretFile } from './write-secret-file.ts'

/** The name of the link to the current set. A reader that opens it once keeps that set. */
export const CURRENT_SET = '..data'
/** The temporary name of a new file, before it is renamed over the old one. */
export const COMING_FILE = '..file'
/** The temporary name of a new link. */
export const COMING_LINK = '..link'
const FIRST_SET = '..1'
/** The mode bits with which the owner of a directory can add and remove its entries. */
const OWNER_CHANGES = 0o300

export const isReservedName = (name: string): boolean => /^\.\.(?:data|file|link|\d+)$/.test(name)

/**
 * The worker's record of the sets of files in a task's directory. It is kept in memory, because the task could tamper
 * with the directory.
 */
export interface TaskSets {
  readonly owner: FileOwner
  /** The names of the current files. Each exchange stores a new object here. */
  names: ReadonlySet<string>
  /** The name of the set to which `..data` points. */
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

/** One operation on the sets of a task. */
export interface SetWork {
  /** The path of the task's directory. */
  readonly directory: string
  readonly sets: TaskSets
  /** Throws if the operation must stop. */
  readonly mayGoOn: () => void
}

/** Removes a file or a link if it exists. `rmSync` would not remove a dangling link. */
export function removeIfPresent(path: string): void {
  try {
    unlinkSync(path)
  } catch (error) {
    if (systemCode(error) !== 'ENOENT') throw error
  }
}

export const namesOf = (files: readonly SecretFile[]): ReadonlySet<string> => new Set(files.map(({ name }) => name))

/**
 * Checks that no file has a name that is reserved for the links and sets of the directory.
 *
 * @throws {@link SecretsError} `REFERENCE_INVALID` if one has.
 */
export function checkSetNames(files: readonly Pick<SecretFile, 'name'>[]): void {
  const reserved = files.find(({ name }) => isReservedName(name))
  if (reserved !== undefined)
    throw new SecretsError(
      'REFERENCE_INVALID',
      `the file "${reserved.name.slice(0, MAX_TARGET_BYTES)}": the names ..data, ..file, ..link, and .. with a number belong to the directory of the secrets; choose another target`,
    )
}

/** Like {@link whileOpen}, and makes the read-only directory writable meanwhile. On success, `owner` owns it. */
export async function whileWritable(
  path: string,
  owner: FileOwner,
  change: (anchor: string) => Promise<void>,
): Promise<void> {
  await whileOpen(path, async (anchor, descriptor) => {
    try {
      fchmodSync(descriptor, owner.mode | OWNER_CHANGES)
      await change(anchor)
      giveTo(descriptor, owner)
    } finally {
      fchmodSync(descriptor, owner.mode)
    }
  })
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
  await inTurns(files, mayGoOn, ({ name }) => symlinkSync(`${CURRENT_SET}/${name}`, `${directory}/${name}`))
  symlinkSync(FIRST_SET, `${directory}/${CURRENT_SET}`)
  return { owner, names: namesOf(files), current: FIRST_SET, free: [], redirected: new Set(), count: 1 }
}

// The functions below add files and sets to the directory of a running task. A new entry belongs to the worker for a
// moment, and a watcher with another user would fail on it with `EACCES`. So such an entry gets its owner beside the
// task's directory, while it is still empty, and is then moved in.

/** Without a user or a group, an entry stays the worker's own, and can be created in its place. */
const namesOwner = ({ uid, gid }: FileOwner): boolean => uid !== null || gid !== null

/**
 * Returns a random name for an entry in the root, the parent of all tasks' directories. Other tasks cannot list the
 * root, but could open a name that they know. No task id starts with a dot.
 */
const drawStagingName = (): string => `.staging-${randomUUID()}`

/** Writes {@link COMING_FILE} into `directory`, which is the task's directory or one of its sets. */
export function writeComingFile(taskPath: string, directory: string, file: SecretFile): void {
  if (!namesOwner(file)) {
    writeSecretFile(directory, file, COMING_FILE)
    return
  }
  const rootPath = `${taskPath}/..`
  const stagingName = drawStagingName()
  try {
    writeSecretFile(rootPath, file, stagingName, `${directory}/${COMING_FILE}`)
  } catch (error) {
    removeIfPresent(`${rootPath}/${stagingName}`)
    throw error
  }
}

function handOver(directory: string, owner: FileOwner): void {
  const descriptor = openInside(directory)
  try {
    giveTo(descriptor, owner)
    // Only a writable directory can be moved to another parent.
    fchmodSync(descriptor, owner.mode | OWNER_CHANGES)
  } finally {
    closeSync(descriptor)
  }
}

export function makeEmptySet(taskPath: string, setName: string, owner: FileOwner): void {
  const setPath = `${taskPath}/${setName}`
  if (!namesOwner(owner)) {
    mkdirSync(setPath, 0o700)
    return
  }
  const stagingPath = `${taskPath}/../${drawStagingName()}`
  mkdirSync(stagingPath, 0o700)
  try {
    handOver(stagingPath, owner)
    renameSync(stagingPath, setPath)
  } catch (error) {
    rmdirSync(stagingPath)
    throw error
  }
}
