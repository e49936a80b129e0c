import { isBytes } from '@leastwise/base'
import { CLUSTER_ERROR_CODES, ClusterError, extractCredential } from '@leastwise/contract'
import { RaftLogError } from '@leastwise/raftlog/internal'
import {
  type DeciderJournal,
  type JournalOptions,
  openJournal as openInRaftlog,
  type StoreJournalOptions,
} from '@leastwise/raftlog/node/internal'
import { parseUnlockKey } from '@leastwise/tokens/internal'

// The journal is a part of raftlog, which throws `RaftLogError`. Programs that import `openJournal` from `leastwise`
// may test for `ClusterError` and `TokenError`, so this file converts the errors.

/** @param kept - A code that the log itself gives in this call, and that stays a `RaftLogError`. */
function toClusterError(error: unknown, kept?: string): unknown {
  if (!(error instanceof RaftLogError) || error.code === kept) return error
  const code = CLUSTER_ERROR_CODES.find((one) => one === error.code)
  return code === undefined
    ? error
    : new ClusterError(code, error.message, 'cause' in error ? { cause: error.cause } : {})
}

function rethrow(error: unknown): never {
  throw toClusterError(error)
}

/** Throws the `TokenError` for a malformed key. A key of another type is left to the journal, which refuses it. */
function checkUnlockKey(unlockKey: unknown): void {
  if (typeof unlockKey === 'string' || isBytes(unlockKey))
    parseUnlockKey(extractCredential('unlock key', unlockKey))[Symbol.dispose]()
}

const unlockKeyOf = (options: unknown): unknown => Reflect.get(Object(options) as object, 'unlockKey')

/** See `openJournal` in `opening.ts`. */
export async function openJournal<State, Event, Command>(
  options: JournalOptions<State, Event, Command> | StoreJournalOptions<State, Event, Command>,
): Promise<DeciderJournal<State, Command, Event>> {
  for (const key of [unlockKeyOf(options)].flat()) checkUnlockKey(key)
  const journal = await openInRaftlog(options).catch((error: unknown) => {
    throw toClusterError(error, 'DISK_FULL')
  })
  const converting: DeciderJournal<State, Command, Event> = {
    get state() {
      try {
        return journal.state
      } catch (error) {
        throw toClusterError(error)
      }
    },
    append: async (event) => {
      await journal.append(event).catch(rethrow)
    },
    commit: async (command) => await journal.commit(command).catch(rethrow),
    lock: async (next) => {
      checkUnlockKey(unlockKeyOf(next))
      await journal.lock(next)
    },
    unlock: journal.unlock,
    sync: async () => await journal.sync().catch(rethrow),
    close: journal.close,
    [Symbol.asyncDispose]: journal.close,
  }
  // A logger must not print the decrypted state.
  return Object.defineProperty(converting, 'state', { enumerable: false })
}
