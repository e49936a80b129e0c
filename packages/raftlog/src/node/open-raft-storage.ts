import { checkOptions, OPTION_TYPES } from '@leastwise/base'
import { createRaftStorage } from '../raft/raft-storage.ts'
import type { RaftStorage } from '../raft/raft-storage-types.ts'
import { openLogInDirectory } from './log-in-directory.ts'

/** Options of {@link openRaftStorage}. */
export interface RaftStorageOptions {
  /** A directory that holds only this storage. It is created if it is missing. */
  readonly directory: string
  /**
   * The unlock key, which encrypts the storage's data key. A new storage is then locked from the start, and does not
   * open without this key. With `[next, former]`, the storage opens with either key, and is then locked with `next`
   * only.
   */
  readonly unlockKey?: string | readonly string[]
  /** How long to wait while another process has the storage open, in milliseconds. The default is 0. */
  readonly waitForDirectoryMs?: number
}

const STORAGE_OPTION_TYPES = {
  directory: 'the path of a directory',
  unlockKey: 'an unlock key or a pair of keys?',
  waitForDirectoryMs: 'a whole number?',
} as const

/**
 * Opens the encrypted storage of a Raft node in a directory, and creates it the first time.
 *
 * @throws {@link RaftLogError} `KEYS_LOCKED`, `KEYS_WRONG`, `NOT_LOCKED`, `LOG_BUSY`, `LOG_MISSING` and the like, as
 * `openJournal` does.
 */
export async function openRaftStorage(options: RaftStorageOptions): Promise<RaftStorage> {
  checkOptions('openRaftStorage', options, STORAGE_OPTION_TYPES, OPTION_TYPES)
  const log = await openLogInDirectory('raft-storage', options)
  return await createRaftStorage(log).catch(async (error: unknown) => {
    await log.close()
    throw error
  })
}
