// A database may store a change after its caller has got an error, as after a timeout. The change then counts, but
// nobody has emitted its audit events. This file notices that, and tells the application's audit log by the event
// `missed`.
//
// A store numbers its records, and takes only one record for each number, the index. So a failed change is in doubt
// until some record has its index.

import { bindContext } from '@leastwise/base/node/bind-context.ts'
import type { Emit } from '../../block/block-events.ts'
import { isRefusedWrite } from '../../failures/failure-reason.ts'
import type { StoreReader } from './store-reader.ts'

/** Tracks a failed change that the database may still store, such as one that has timed out. */
export interface WriteDoubt {
  /** Whether the index of such a change is still free. */
  readonly isOpen: () => boolean
  /** Notes that the append of a change has thrown. */
  readonly appendFailed: (index: number, error: unknown) => void
  /** Notes that the callers get an error, so that they emit no events for this record. */
  readonly callFailed: (index: number) => void
  /** Notes that the store has acknowledged a record. Call it before the reader takes that record. */
  readonly acknowledged: () => void
}

/**
 * Emits `missed` when the index of a failed change gets a record that the store has not acknowledged to this process.
 */
export function createWriteDoubt(reader: Pick<StoreReader<unknown>, 'last' | 'listen'>, emit?: Emit): WriteDoubt {
  /** The index of the last change that has failed, or -1 if none has. */
  let doubtfulIndex = -1
  /** Whether the callers of that change have got an error, so that nobody emits its events. */
  let owesMissedEvent = false
  const isOpen = (): boolean => doubtfulIndex > (reader.last()?.position.index ?? -1)
  // The event belongs to no caller, and any caller's read may find the record.
  const emitAsBlock = emit && bindContext(emit)
  const reportIfSettled = (): void => {
    if (!owesMissedEvent || isOpen()) return
    owesMissedEvent = false
    emitAsBlock?.({ event: 'missed', count: 1 })
  }
  reader.listen(reportIfSettled)
  return {
    isOpen,
    appendFailed: (index, error) => {
      // A write that the database has clearly refused cannot arrive later.
      if (!isRefusedWrite(error)) doubtfulIndex = index
    },
    callFailed: (index) => {
      owesMissedEvent ||= index === doubtfulIndex
      // A read may have found a record at that index already, before the call failed.
      reportIfSettled()
    },
    acknowledged: () => {
      // If an event is still owed, this record has taken the index in doubt. So the failed change can never be stored.
      owesMissedEvent = false
    },
  }
}
