// Adds files and sets to the directory of a running task. A new entry belongs to the worker for a moment, and a watcher
// with another user would fail on it with `EACCES`. So such an entry gets its owner beside the task's directory, while
// it is still empty, and is then moved in.
//
// A set is a subdirectory with one version of all files of a task. `COMING_FILE` is the temporary name of a new file.

import { randomUUID } from 'node:crypto'
import { closeSync, fchmodSync, mkdirSync, renameSync, rmdirSync } from 'node:fs'
import type { FileOwner, SecretFile } from '../../ports.ts'
import { openInside } from './anchor.ts'
import { COMING_FILE, OWNER_CHANGES, removeIfPresent } from './task-sets.ts'
import { giveTo, writeSecretFile } from './write-secret-file.ts'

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
