// Opens the encrypted log in a directory, and gives it the interface that a Raft library needs. The rules of a write
// are in `raft-update.ts`.
//
// A data key (DEK) encrypts the entries, and the unlock key (KEK) encrypts the DEK. `frame.ts` and `keyring.ts` of
// `packages/raftlog` do that. Unlike an envelope, this log encrypts all entries again when `lock` changes the KEK.

import {
  DIRECTORY,
  optional,
  type Rules,
  readOptions,
  STRING_OR_BYTES,
  UNLOCK_KEYS,
  WHOLE_NUMBER,
} from '@leastwise/base'
import { withCallerStack } from '@leastwise/base/node/caller-stack.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import type { OpenRaftStorage } from '@leastwise/raftlog/contract/raft-storage-types.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { createUnlockKeyWrapper, lockWhole } from '../keys/node/unlock-keys.ts'
import { createWatchedRaftStorage } from '../raft/raft-storage.ts'
import { openLogInDirectory } from './log-in-directory.ts'

/** Options of {@link openRaftStorage}. */
export interface RaftStorageOptions {
  /** A directory that holds only this storage. It is created if it is missing. */
  readonly directory: string
  /**
   * The unlock key (KEK), which wraps the data key (DEK). A new storage is then locked from the start, and does not
   * open without this key. With `[next, previous]`, the storage opens with either key, and is then locked with `next`
   * only.
   */
  readonly unlockKey?: string | readonly string[]
  /** How long to wait while another process has the storage open, in milliseconds. The default is 0. */
  readonly waitForDirectoryMs?: number
}

const STORAGE_OPTIONS: Rules<RaftStorageOptions> = {
  directory: DIRECTORY,
  unlockKey: optional(UNLOCK_KEYS),
  waitForDirectoryMs: optional(WHOLE_NUMBER),
}

/**
 * Opens the encrypted storage of a Raft node in a directory, and creates it the first time.
 *
 * @throws {@link RaftLogError} `KEYS_LOCKED`, `KEYS_WRONG`, `NOT_LOCKED`, `LOG_BUSY`, `LOG_MISSING` and the like, as
 * `openJournal` does. Also `DISK_FULL`, because a Raft node that cannot write must not take part.
 *
 * @example
 * ```ts
 * import { encodeEvent, generateUnlockKey, openRaftStorage } from 'leastwise/raftlog/node'
 *
 * await using storage = await openRaftStorage({ directory: 'raft', unlockKey: generateUnlockKey() })
 * const entry = (index: number, term: number) => ({ index, term, data: encodeEvent({ add: index }) })
 * const entries = [entry(1, 1), entry(2, 1), entry(3, 1)]
 * await storage.save({ hardState: { term: 1, vote: 'node-2', commit: 1 }, entries })
 *
 * // A new leader has another entry at index 2. It replaces that entry and all later ones.
 * await storage.save({ hardState: { term: 3, vote: null, commit: 1 }, entries: [entry(2, 3)] })
 * assert.deepEqual([storage.lastIndex, storage.termAt(2)], [2, 3])
 * ```
 */
export async function openRaftStorage(givenOptions: RaftStorageOptions): Promise<OpenRaftStorage> {
  const options = readOptions('openRaftStorage', givenOptions, STORAGE_OPTIONS)

  // This keeps other processes out, decrypts the DEK in the file `keys`, and verifies the entries in the folder `log`.
  const { log, release } = await openLogInDirectory('raft-storage', options)
  // This adds what Raft needs: terms, the vote and snapshots.
  const storage = await createWatchedRaftStorage(log, createOtherDataWarning()).catch(async (error: unknown) => {
    await log.close().finally(release)
    throw error
  })
  const lock: OpenRaftStorage['lock'] = async (lockOptions) => {
    const { unlockKey } = readOptions('storage.lock', lockOptions, { unlockKey: STRING_OR_BYTES })
    const wrapper = createUnlockKeyWrapper(unlockKey)
    // This wipes the unlock key from memory. The wrapper can still wrap keys, with a key that it has derived.
    wrapper.forget()
    // This replaces the data key, and encrypts all entries again.
    await lockWhole(log, wrapper)
  }
  const closeLog = storage.close
  const close = async (): Promise<void> => await closeLog().finally(release)
  return Object.assign(storage, {
    close,
    [Symbol.asyncDispose]: close,
    lock,
    save: keepingCaller(storage.save),
    truncate: keepingCaller(storage.truncate),
    saveSnapshot: keepingCaller(storage.saveSnapshot),
    compact: keepingCaller(storage.compact),
  })
}

/**
 * Gives the error of a write a stack trace that shows the application's call. A write waits in two queues, whose frames
 * would otherwise push that call out of the trace. A `RangeError` stands for a wrong index.
 */
function keepingCaller<Argument>(write: (argument: Argument) => Promise<void>): (argument: Argument) => Promise<void> {
  return async (argument) => {
    try {
      await write(argument)
    } catch (error) {
      throw withCallerStack(error, error instanceof RangeError ? RangeError : RaftLogError)
    }
  }
}

/**
 * Two entries with one index and term but different data show a fault in the application's Raft. One warning is enough.
 */
function createOtherDataWarning(): (index: number) => void {
  let hasWarned = false
  return (index) => {
    if (hasWarned) return
    hasWarned = true
    emitWarning(
      `storage.save: entry ${index} is committed with the same term and other data, and stays as it is; check that no two nodes lead in one term`,
      { code: 'LEASTWISE_RAFT_ENTRY_DIFFERS' },
    )
  }
}
