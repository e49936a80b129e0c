import { type AppStateRecord, openLogStore, type StateHistory } from '@leastwise/base/node'
import { RaftLogError } from '../../errors.ts'
import { clearWrapper } from '../../keys/key-wrapper.ts'
import { type LogDirectoryOptions, openLogInDirectory } from '../log-in-directory.ts'
import { createUnlockKeyWrapper } from '../unlock-keys.ts'
import type { JournalFormat, JournalStorage } from './journal-types.ts'

/** Opens the history of a journal in a directory, which only this process has open. */
export async function openJournalInDirectory(
  options: LogDirectoryOptions,
  { snapshotOf, ...format }: JournalFormat,
): Promise<JournalStorage> {
  const log = await openLogInDirectory('journal', options)
  const store = await openLogStore<StateHistory, AppStateRecord, AppStateRecord>(log, {
    ...format,
    decide: (_history, records) => records,
    evolve: (history, record) => history.after(record),
    snapshotOf: async (history, index, term) => await Promise.resolve({ index, term, data: snapshotOf(history) }),
    // The size is not tracked here: the size of the last snapshot decides when the next snapshot is due.
    sizeOf: () => 0,
    diskFullError: (cause) =>
      new RaftLogError('DISK_FULL', 'the disk of the journal is full; make room and open the journal again', { cause }),
  }).catch(async (error: unknown) => {
    await log.close()
    throw error
  })
  return {
    state: store.state,
    commit: store.commit,
    lock: async (unlockKey) => {
      const wrapper = createUnlockKeyWrapper(unlockKey)
      wrapper.forget()
      await log.lock(wrapper, { snapshot: store.snapshot })
    },
    unlock: async () => {
      await log.rewrap(clearWrapper)
    },
    close: async () => {
      await log.close()
    },
  }
}
