// Writes a snapshot to a store, and then deletes the records before it. A snapshot is one record with the whole state.
// A routine snapshot only saves room, and follows a commit once the records have grown enough.

import type { KeyWrapper } from '@leastwise/base/ports.ts'
import { bytesUntilRetry, listSnapshot, stateOfSnapshot, warnOfSnapshot } from '../commits/snapshots.ts'
import { type Position, sealSnapshot } from '../records/store-records.ts'
import { lastPositionOf } from './store-reader.ts'
import { isLargeRecord, type StoreSession } from './store-session.ts'
import type { WriteOptions, WriteResult } from './store-writer.ts'

/** A new unlock key. Without `retiredKey`, the snapshot keeps the stored field of that name. */
export interface KeyChange {
  readonly wrapper: KeyWrapper
  readonly retiredKey?: string | undefined
}

interface SnapshotOptions extends WriteOptions {
  /** With null, the snapshot keeps the stored key, because other processes may have only that one. */
  readonly keyChange: KeyChange | null
}

/** Replaces all records by a snapshot of `state`. Nothing is deleted unless the result is `done`. */
export async function writeSnapshot<State, Event>(
  { block, rules, reader, writer, trim }: StoreSession<State, Event>,
  state: State,
  { keyChange, probesSizeLimit }: SnapshotOptions,
): Promise<WriteResult> {
  const beganAt = performance.now()
  const lastPosition = lastPositionOf(reader)
  const events = await listSnapshot(rules, state)
  const { wrapper = lastPosition.header.wrapper, retiredKey = lastPosition.retiredKey } = keyChange ?? {}
  const snapshot = await sealSnapshot(block, { ...lastPosition, retiredKey }, events, wrapper)
  const result = await writer.write(snapshot, state, { probesSizeLimit })
  // Later claims of this process must last long enough for such a snapshot.
  writer.expectWork(performance.now() - beganAt)
  if (result === 'overtaken') return 'overtaken'
  if (result === 'too-large') return 'too-large'

  // Unless later records have arrived, this process goes on with the state that a reader of the snapshot gets.
  const isStillLast = lastPositionOf(reader) === snapshot.position
  if (isStillLast) reader.applyOwnRecord(snapshot, await stateOfSnapshot(rules, state, events))
  await trim(snapshot.index)
  // Each poll reads the last record again, so that record should be small.
  await writer.appendEmptyIf(isLargeRecord)
  return 'done'
}

/**
 * Whether a routine snapshot is overdue by two retries, so that its size may be why it fails. The stored records show
 * how far it is overdue, so the failures of processes that have ended count too.
 */
function isLongOverdue({ roomBytes, snapshotBytes }: Position): boolean {
  const overdueBytes = -roomBytes
  return overdueBytes >= 2 * bytesUntilRetry(snapshotBytes)
}

export interface RoutineSnapshots {
  /** Whether a snapshot is due once this many further bytes are stored. */
  readonly isDueAfter: (addedBytes: number) => boolean
  /** Tries to write a snapshot of the present state. A failure only gives a warning. */
  readonly write: () => Promise<void>
}

/** After a routine snapshot has failed, the next one is due only when the records have grown further. */
export function createRoutineSnapshots<State, Event>(session: StoreSession<State, Event>): RoutineSnapshots {
  const { block, reader, writer } = session
  let positionAtLastAttempt: Position | null = null

  const isDueAfter = (addedBytes: number): boolean => {
    // `roomBytes` may still be appended before a snapshot is due. It is negative while one is overdue.
    const { header, roomBytes, snapshotBytes } = lastPositionOf(reader)
    const roomLeft = roomBytes - addedBytes
    // Each snapshot has a new header. So the last attempt has failed only if the header is still the same.
    const failedPosition = positionAtLastAttempt?.header === header ? positionAtLastAttempt : null
    if (failedPosition === null) return roomLeft <= 0
    const grownBytes = failedPosition.roomBytes - roomLeft
    return grownBytes >= bytesUntilRetry(snapshotBytes)
  }

  const write = async (): Promise<void> => {
    const position = lastPositionOf(reader)
    const options = { keyChange: null, probesSizeLimit: isLongOverdue(position) }
    try {
      for (;;) {
        const result = await writeSnapshot(session, reader.state(), options)
        if (result === 'done') break
        // If another process has written, the snapshot is left to a later commit.
        if (writer.ownLastRecord() === null) break
        // Otherwise it is tried again, as after `too-large`. After a few such results, the writer uses parts.
      }
    } catch (error) {
      warnOfSnapshot(block, error)
    }
    positionAtLastAttempt = position
  }
  return { isDueAfter, write }
}
