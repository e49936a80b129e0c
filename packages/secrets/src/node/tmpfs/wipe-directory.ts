// Overwrites secret files with zeros, and removes them. A malicious task may own these files, and may have replaced
// them. So the wipe follows no symbolic link, stays on one file system, and goes on after an error.
// `anchor.ts` explains the paths that it uses.

import {
  chmodSync,
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  ftruncateSync,
  lstatSync,
  openSync,
  readdirSync,
  rmdirSync,
  unlinkSync,
  writeSync,
} from 'node:fs'
import { MAX_SECRET_BYTES } from '../../limits.ts'
import { systemCode } from '../system-error.ts'
import { anchorOf, checkDevice, deviceAbove, OPEN_DIRECTORY } from './anchor.ts'

const ZEROS = new Uint8Array(65_536)
/** The unit of the field `blocks` of stat(2). */
const BLOCK_BYTES = 512

// If the file was replaced by a link or a pipe, `open` must neither follow the link nor block.
const OPEN_FOR_WIPING = constants.O_WRONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK

/**
 * Opens a path even if its mode denies access to its owner, by changing the mode first. Examples are a file of mode
 * 0400, and a directory whose permissions a task has removed. Root needs no change of the mode.
 */
function openAnyway(path: string, flags: number, mode: 0o600 | 0o700): number {
  try {
    return openSync(path, flags)
  } catch (error) {
    if (systemCode(error) !== 'EACCES' || lstatSync(path).isSymbolicLink()) throw error
    chmodSync(path, mode)
    return openSync(path, flags)
  }
}

/**
 * Overwrites a file with zeros in place, so that a process that has it open or mapped reads zeros from then on.
 *
 * The file's owner may have made it a huge sparse file, and writing zeros there would use up memory. So a file is first
 * truncated to the maximum size of a secret, and a file with holes is truncated to nothing.
 *
 * @param options - `device` is the device on which the file must be. `removeName` unlinks or replaces the file's name.
 *   It is called between the opening and the overwriting, so that no later reader of that name gets zeros.
 */
export function overwrite(
  path: string,
  { device, removeName }: { readonly device?: number; readonly removeName?: () => void },
): void {
  const descriptor = openAnyway(path, OPEN_FOR_WIPING, 0o600)
  try {
    const stats = fstatSync(descriptor)
    if (device !== undefined) checkDevice(stats, device)
    removeName?.()
    let { size, blocks } = stats
    if (size > MAX_SECRET_BYTES) {
      ftruncateSync(descriptor, MAX_SECRET_BYTES)
      ;({ size, blocks } = fstatSync(descriptor))
    }
    const hasHoles = blocks * BLOCK_BYTES < size
    if (hasHoles) ftruncateSync(descriptor, 0)
    else writeZeros(descriptor, size)
  } finally {
    closeSync(descriptor)
  }
}

function writeZeros(descriptor: number, size: number): void {
  let offset = 0
  while (offset < size) {
    const length = Math.min(ZEROS.length, size - offset)
    offset += writeSync(descriptor, ZEROS, 0, length, offset)
  }
}

/** Takes ownership of a directory back, so that no other user can add anything to it. */
function reclaimDirectory(descriptor: number, ownerUid: number): void {
  const uid = process.geteuid?.() ?? -1
  if (ownerUid !== uid) fchownSync(descriptor, uid, -1)
  fchmodSync(descriptor, 0o700)
}

/**
 * Wipes and removes a directory recursively. The generator handles one file in each step. It removes symbolic links,
 * and never follows them.
 *
 * @throws The first error, after all other files were wiped. Another call continues with the remaining files.
 */
export function* wiping(path: string): Generator<void, void, void> {
  const faults: unknown[] = []
  const descriptor = openAnyway(path, OPEN_DIRECTORY, 0o700)
  try {
    const device = deviceAbove(path)
    const stats = fstatSync(descriptor)
    checkDevice(stats, device)
    reclaimDirectory(descriptor, stats.uid)
    const anchor = anchorOf(descriptor, path)
    for (const entry of readdirSync(anchor, { withFileTypes: true })) {
      const entryPath = `${anchor}/${entry.name}`
      try {
        if (entry.isDirectory()) {
          yield* wiping(entryPath)
          continue
        }
        if (entry.isFile()) overwrite(entryPath, { device })
        unlinkSync(entryPath)
      } catch (error) {
        faults.push(error)
      }
      yield
    }
  } finally {
    closeSync(descriptor)
  }
  if (faults.length > 0) throw faults[0]
  rmdirSync(path)
}

/** Runs {@link wiping} to its end, without pauses. */
function wipeDirectory(path: string): void {
  for (const _ of wiping(path)) continue
}

/**
 * Empties the parent of the tasks' directories, and continues after errors. It wipes each directory, and only unlinks
 * any other entry. Returns the number of removed entries, and the errors.
 */
export function sweep(anchor: string): { readonly swept: number; readonly faults: readonly unknown[] } {
  const leftovers = readdirSync(anchor, { withFileTypes: true })
  const faults = leftovers.flatMap((entry) => {
    try {
      const path = `${anchor}/${entry.name}`
      if (entry.isDirectory()) wipeDirectory(path)
      else unlinkSync(path)
      return []
    } catch (error) {
      return [error]
    }
  })
  return { swept: leftovers.length - faults.length, faults }
}
