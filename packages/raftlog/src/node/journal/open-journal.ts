import { checkOptions, OPTION_TYPES } from '@leastwise/base'
import {
  AppState,
  type AppStateRecord,
  checkDecidedEvents,
  checkEntrySize,
  decodeState,
  type LogStore,
  MAX_STATE_BYTES,
  openLogStore,
  parseVersionedDeciders,
  StateHistory,
  type VersionedDeciders,
  versionFieldOf,
} from '@leastwise/base/node'
import { MAX_ENTRY_BYTES, type Snapshot } from '../../entry.ts'
import { RaftLogError } from '../../errors.ts'
import { clearWrapper } from '../../keys/key-wrapper.ts'
import type { SealedLog } from '../../sealed-log.ts'
import { openLogInDirectory } from '../log-in-directory.ts'
import { createUnlockKeyWrapper } from '../unlock-keys.ts'
import { applyEntry, decodeSnapshot, encodeEntry, encodeSnapshot } from './journal-records.ts'
import type { DeciderJournal, JournalOptions } from './journal-types.ts'

const JOURNAL_OPTION_TYPES = {
  directory: 'the path of a directory',
  decide: 'a function?',
  evolve: 'a function',
  initial: 'anything',
  migrate: 'a function?',
  previous: 'an object?',
  recover: 'a function?',
  unlockKey: 'an unlock key or a pair of keys?',
  version: 'a whole number from 1 up?',
  waitForDirectoryMs: 'a whole number?',
} as const

/**
 * Opens the store of a journal. The store holds the history of events. The parameter `own` computes the application's
 * state from those events.
 */
async function openJournalStore(
  log: SealedLog,
  own: AppState,
  { current }: VersionedDeciders,
): Promise<LogStore<StateHistory, AppStateRecord>> {
  const first = {
    type: 'host-kept',
    state: decodeState(current.initial.text),
    ...versionFieldOf(current.version),
  } as const
  return await openLogStore<StateHistory, AppStateRecord, AppStateRecord>(log, {
    initial: StateHistory.EMPTY,
    decide: (_history, records) => records,
    evolve: (history, record) => history.after(record),
    encode: (records) => checkEntrySize(encodeEntry(records), MAX_ENTRY_BYTES, RaftLogError),
    replay: applyEntry,
    restore: decodeSnapshot,
    snapshotOf: async (history, index, term): Promise<Snapshot> => {
      own.fold(history)
      return await Promise.resolve({
        index,
        term,
        data: encodeSnapshot(history === StateHistory.EMPTY ? history.after(first) : history),
      })
    },
    // The size is not tracked here: the size of the last snapshot decides when the next snapshot is due.
    sizeOf: () => 0,
    diskFullError: (cause) =>
      new RaftLogError('DISK_FULL', 'the disk of the journal is full; make room and open the journal again', { cause }),
  })
}

/** Implements `openJournal` of `journal.ts`, which loads this file on demand. */
export async function openJournal<State, Command, Event>(
  options: JournalOptions<State, Event, Command>,
): Promise<DeciderJournal<State, Command, Event>> {
  const { decide } = checkOptions('openJournal', options, JOURNAL_OPTION_TYPES, OPTION_TYPES)
  const rules = parseVersionedDeciders('openJournal', options)
  const { flaw } = rules.current.initial
  if (flaw !== null) throw new TypeError(`openJournal: ${flaw}`)
  const log = await openLogInDirectory('journal', options)
  try {
    const own = new AppState({ rules, name: 'the state of the journal', Refusal: RaftLogError, isJournal: true })
    const store = await openJournalStore(log, own, rules)
    // The state after the last durable event. It is used while the live state has events that are not durable yet.
    let settled = own.liveAt('openJournal', store.state())
    let pendingAppends = 0
    let isDeciding = false
    /** Stores the events that `eventsAt` returns for the newest history, and returns the state after those events. */
    const write = async (call: string, eventsAt: (history: StateHistory) => readonly unknown[]): Promise<unknown> => {
      // `evolve` may itself append an event. That event is stored after the event that is being applied. When a stored
      // event is replayed, the journal already contains the appended event, so nothing is written.
      if (own.evolving === 'stored event') return settled
      if (own.evolving === 'new event' || isDeciding) await Promise.resolve()
      let next: unknown
      pendingAppends += 1
      try {
        await store.commit((history) => {
          const { records, value } = own.accept(call, history, eventsAt(history), MAX_STATE_BYTES)
          next = value
          return records
        })
        settled = next
        return next
      } finally {
        pendingAppends -= 1
      }
    }
    const currentState = (): unknown => {
      const durable = store.state()
      if (own.evolving !== null) return settled
      if (pendingAppends > 0 && own.isPast(durable)) return (own.copyAt(durable) ?? { value: settled }).value
      settled = own.liveAt('journal.state', durable)
      return settled
    }
    const close = async (): Promise<void> => {
      await log.close()
    }
    return {
      get state() {
        return currentState() as State
      },
      append: async (event) => {
        if (event === undefined)
          throw new TypeError(
            'journal.append: undefined cannot be kept; give strings, numbers, lists and plain objects',
          )
        await write('journal.append', () => [event])
      },
      commit: async (command) => {
        if (decide === undefined)
          throw new TypeError('journal.commit: the journal was opened without decide; use append')
        const eventsAt = (history: StateHistory): readonly unknown[] => {
          const state = own.liveAt('journal.commit', history) as State
          isDeciding = true
          try {
            return checkDecidedEvents('journal.commit: decide', decide.call(options, state, command))
          } finally {
            isDeciding = false
          }
        }
        return (await write('journal.commit', eventsAt)) as State
      },
      lock: async (next) => {
        const wrapper = createUnlockKeyWrapper(
          checkOptions('journal.lock', next, { unlockKey: 'a string or bytes' }, OPTION_TYPES).unlockKey,
        )
        wrapper.forget()
        await log.lock(wrapper, { snapshot: store.snapshot })
      },
      unlock: async () => {
        await log.rewrap(clearWrapper)
      },
      close,
      [Symbol.asyncDispose]: close,
    }
  } catch (error) {
    await log.close()
    throw error
  }
}
