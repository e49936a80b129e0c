import { mkdir, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { hasModeBits, syncDirectory } from '@leastwise/base/node'
import { RaftLogError } from '../../errors.ts'
import { isAbsent, isPresent, systemError } from './system-error.ts'

const PRIVATE_DIRECTORY = 0o700
const OTHERS_WRITE = 0o022

/**
 * Checks that a directory exists, belongs to this user and cannot be written by others. Returns false if it is absent
 * and not to be created. A new one gets mode 0700.
 *
 * @throws {@link RaftLogError} `DIRECTORY_UNSAFE`, `DIRECTORY_UNWRITABLE` or `DISK_FULL`.
 */
export async function enterDirectory(directory: string, create: boolean): Promise<boolean> {
  try {
    if (create) await makeDirectory(directory)
    const stats = await stat(directory)
    if (!stats.isDirectory()) throw unsafe('is not a directory; give the directory itself')
    const me = process.geteuid?.()
    if (me !== undefined && stats.uid !== me) throw unsafe('belongs to another user; run this as that user')
    if (hasModeBits(stats, OTHERS_WRITE)) throw unsafe('can be written by other users; set its mode to 0700')
    return true
  } catch (error) {
    if (isAbsent(error) && !create) return false
    throw systemError(error)
  }
}

async function makeDirectory(directory: string): Promise<void> {
  try {
    await mkdir(directory, { mode: PRIVATE_DIRECTORY })
    // Without a flush of its parent, a power failure could remove the new directory with all its files.
    await syncDirectory(dirname(directory))
  } catch (error) {
    if (!isPresent(error)) throw error
  }
}

const unsafe = (what: string): RaftLogError => new RaftLogError('DIRECTORY_UNSAFE', `the log directory ${what}`)
