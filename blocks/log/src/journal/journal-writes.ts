// Passes the writes of a journal to its storage. The live state is ahead of the storage while a write is pending, so
// this file also knows which state is durable meanwhile.

import type { StateHistory } from '../app-state/history.ts'
import { type AppState, MAX_STATE_BYTES } from '../app-state/own-state.ts'
import type { JournalStorage } from './journal-types.ts'

/** A write whose events are applied, but not stored yet: the history and the state on which it was decided. */
interface PendingWrite {
  before: StateHistory | null
  former: unknown
}

interface Writer {
  /** Returns the state after the durable events. */
  readonly state: () => unknown
  /** Stores the events that `eventsAt` returns for the newest history, and returns the state after those events. */
  readonly write: (call: string, eventsAt: (history: StateHistory) => readonly unknown[]) => Promise<unknown>
  readonly close: () => Promise<void>
}

/** @param isShared - Whether other processes may write too, so that a write may be decided several times. */
export function createWriter(storage: JournalStorage, appState: AppState, isShared: boolean): Writer {
  /** `evolve` gets this from `journal.state`, because the live state is half computed while it runs. */
  let lastDurable = appState.liveAt('openJournal', storage.state())
  const pendingWrites = new Set<PendingWrite>()
  let isDeciding = false
  let deferredWrites = 0

  const state = (): unknown => {
    if (appState.evolving !== null) return lastDurable
    const durable = storage.state()
    // The live state has events that may still fail. A large state has no copy, but `former` lacks those events too,
    // unless `evolve` works in place.
    if (appState.isPast(durable))
      for (const { before, former } of pendingWrites) if (before === durable) return appState.copyAt(durable) ?? former
    lastDurable = appState.liveAt('journal.state', durable)
    return lastDurable
  }

  const write: Writer['write'] = async (call, eventsAt) => {
    // `evolve` is replaying a stored event. What it appends now was stored at its first run.
    if (appState.evolving === 'stored event') return lastDurable
    if (isDeciding) {
      if (isShared)
        throw new TypeError(
          `${call}: in a store, decide and evolve may run again, so they cannot write; return the further events from decide`,
        )
      // A write from inside `decide` or `evolve` follows the running one.
      deferredWrites += 1
      await Promise.resolve()
      deferredWrites -= 1
    }
    const pending: PendingWrite = { before: null, former: undefined }
    let result: unknown
    pendingWrites.add(pending)
    try {
      await storage.commit((history) => {
        isDeciding = true
        try {
          const { records, former, value } = appState.accept(call, history, eventsAt(history), MAX_STATE_BYTES)
          Object.assign(pending, { before: history, former })
          result = value
          return records
        } finally {
          isDeciding = false
        }
      })
    } finally {
      pendingWrites.delete(pending)
    }
    lastDurable = result
    return result
  }

  const close = async (): Promise<void> => {
    appState.close()
    while (deferredWrites > 0) await Promise.resolve()
    await storage.close()
  }

  return { state, write, close }
}
