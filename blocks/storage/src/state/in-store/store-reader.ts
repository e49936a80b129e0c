// Reads the records of a block from a store, and keeps the state after them. Each record is authenticated before its
// events are applied. If the store has lost or replaced a known record, the reader refuses all further reads. That
// record may have been an eviction, which removes a node from the cluster, and the node would be accepted again.
//
// A wrapper stands for one unlock key, and encrypts with it. A record's tag is its authentication code, which also
// identifies that record.

import { createNotifier, type Notifier } from '@leastwise/base/async/notifier.ts'
import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import { inSlices } from '@leastwise/base/node/in-slices.ts'
import type { KeyWrapper } from '@leastwise/base/ports.ts'
import type { Block } from '../../block/open-block.ts'
import type { StoredRecord } from '../../stores/store.ts'
import { replay } from '../commits/snapshots.ts'
import type { BlockState, StateRules } from '../commits/state-types.ts'
import { isSnapshot, openRecord, type Position, type SealedRecord, tagOf } from '../records/store-records.ts'
import type { BlockStore } from '../store-calls/call-store.ts'

/** The last record that a process has read or written. */
export interface LastRecord extends Pick<SealedRecord, 'claimMs' | 'position'> {
  readonly bytes: number
  /** The value of `performance.now()` when this process learnt of the record. */
  readonly seenAt: number
}

/** The state that a store has, as far as this process knows. Only one call may run at a time. */
export interface StoreReader<State> extends Pick<BlockState<State, never>, 'currentUntil' | 'listen' | 'state'> {
  /** Returns the last known record, or null until the store has one. */
  readonly last: () => LastRecord | null
  /** Reads and applies the new records, and returns them. */
  readonly readToEnd: () => Promise<readonly StoredRecord[]>
  /**
   * Returns the tag of the first record of the last read that had new records, if that record has this index. The tag
   * is known even if the read could not decrypt its records.
   */
  readonly tagOfFirstNewRecord: (index: number) => string | undefined
  /** Makes a record that this process has stored the last one. `state` is the state after that record. */
  readonly applyOwnRecord: (stored: SealedRecord, state: State) => void
  /** Also accepts snapshots with this new unlock key from now on, because another process may have set it already. */
  readonly offerKey: (wrapper: KeyWrapper) => void
  /** Whether the last read has failed, for any reason. */
  readonly isFailing: () => boolean
  readonly isRolledBack: () => boolean
}

/** Returns the position of the last record. Call it only after the state was read or created. */
export function lastPositionOf(reader: Pick<StoreReader<unknown>, 'last'>): Position {
  const lastRecord = reader.last()
  if (lastRecord === null) throw new TypeError('an open state always has a record')
  return lastRecord.position
}

/**
 * What the reads have shown. A successful read makes the status `current` again, but no read follows `rolled-back`.
 *
 * - `current`: the last read has succeeded.
 * - `store-failed`: the store could not be read, so it may have newer records.
 * - `behind`: the store has a record that this process cannot open. An eviction may be in it, or follow it.
 * - `rolled-back`: the store has lost or replaced a known record.
 */
type ReadStatus =
  { readonly kind: 'current' | 'store-failed' | 'behind' } | { readonly kind: 'rolled-back'; readonly error: Error }

/** What the functions of one reader share. */
interface ReaderContext<State, Event> {
  readonly block: Block
  readonly store: BlockStore
  readonly rules: StateRules<State, Event>
  readonly changes: Notifier
  /** The state of the block after `lastRecord`. */
  state: State
  lastRecord: LastRecord | null
  firstNewRecord: Pick<Position, 'index' | 'tag'> | null
  /** The unlock key that `offerKey` has got last. */
  offeredWrapper: KeyWrapper | null
  status: ReadStatus
  /** The time of the block's clock at the last successful read. */
  lastReadAt: number
}

/** Sets the final status `rolled-back`, and returns the error for this read and all later ones. */
function markRolledBack<State, Event>(reader: ReaderContext<State, Event>): Error {
  const { name, Refusal } = reader.block
  const error = new Refusal(
    'STORE_ROLLED_BACK',
    `the store has lost records of "${name}"; if you have restored it, open the block again and repeat the lost changes; otherwise run checkStore, because a driver or a column may change or cut records`,
  )
  reader.status = { kind: 'rolled-back', error }
  return error
}

/**
 * Whether the store has lost or replaced a known record. `records` is the result of a read from that record's index on.
 * If it begins at a later index, the known record was only trimmed.
 */
function hasLostRecord(knownPosition: Position, records: readonly StoredRecord[]): boolean {
  const [firstRecord] = records
  if (firstRecord === undefined) return true
  return firstRecord.index === knownPosition.index && tagOf(firstRecord) !== knownPosition.tag
}

function setLastRecord<State, Event>(reader: ReaderContext<State, Event>, stored: SealedRecord, state: State): void {
  const { position, claimMs, record } = stored
  reader.state = state
  reader.lastRecord = { position, claimMs, bytes: record.length, seenAt: performance.now() }
}

/**
 * Authenticates the next record, and applies its events.
 *
 * @param knownStateId - The random id of the state before this read. It is undefined in the first read.
 */
async function applyRecord<State, Event>(
  reader: ReaderContext<State, Event>,
  stored: StoredRecord,
  knownStateId: string | undefined,
): Promise<void> {
  const { block, rules } = reader
  const positionBefore = reader.lastRecord?.position ?? null
  const openedRecord = await openRecord(block, positionBefore, stored, reader.offeredWrapper)
  // A state keeps its id. Another id means that the store now holds another state under this name.
  const isOtherState = knownStateId !== undefined && openedRecord.position.id !== knownStateId
  if (isOtherState) throw markRolledBack(reader)

  const stateBefore = isSnapshot(openedRecord) ? rules.initial : reader.state
  const stateAfter = await replay(rules, stateBefore, openedRecord.events)
  setLastRecord(reader, openedRecord, stateAfter)
}

/** Reads and applies the records after the last known one, and returns them. */
async function readNewRecords<State, Event>(reader: ReaderContext<State, Event>): Promise<readonly StoredRecord[]> {
  if (reader.status.kind === 'rolled-back') throw reader.status.error
  const knownPosition = reader.lastRecord?.position
  // The last known record is read again, to see that the store still has it.
  const records = await reader.store.read(knownPosition?.index ?? 0)
  if (knownPosition !== undefined && hasLostRecord(knownPosition, records)) throw markRolledBack(reader)

  const knownIndex = knownPosition?.index ?? -1
  const newRecords = records.filter(({ index }) => index > knownIndex)
  const [firstNew] = newRecords
  if (firstNew !== undefined) reader.firstNewRecord = { index: firstNew.index, tag: tagOf(firstNew) }
  // A snapshot has the whole state. The records before it are skipped, because they may have a former unlock key.
  const lastSnapshotOffset = newRecords.findLastIndex(isSnapshot)
  const neededRecords = lastSnapshotOffset === -1 ? newRecords : newRecords.slice(lastSnapshotOffset)
  await inSlices(neededRecords, (stored) => applyRecord(reader, stored, knownPosition?.id))
  return newRecords
}

function statusAfterFailure(status: ReadStatus, error: unknown): ReadStatus {
  // A further failure does not change what is known about the records.
  if (status.kind === 'rolled-back' || status.kind === 'behind') return status
  // `STORE_FAILED` means that the read itself has failed. Any other error is about the records that it returned.
  return { kind: errorCodeOf(error) === 'STORE_FAILED' ? 'store-failed' : 'behind' }
}

/** Reads the new records, and updates the status. It calls the listeners after new records, and after a failure. */
async function readToEnd<State, Event>(reader: ReaderContext<State, Event>): Promise<readonly StoredRecord[]> {
  const lastRecordBefore = reader.lastRecord
  try {
    const newRecords = await readNewRecords(reader)
    reader.lastReadAt = reader.block.clock.now()
    reader.status = { kind: 'current' }
    return newRecords
  } catch (error) {
    reader.status = statusAfterFailure(reader.status, error)
    throw error
  } finally {
    if (reader.status.kind !== 'current' || reader.lastRecord !== lastRecordBefore) reader.changes.notify()
  }
}

/**
 * Returns the time until which the state counts as current. `Infinity` means that there is no such limit, because the
 * last read has succeeded. `-Infinity` means that the state must count as outdated at any time.
 */
function currentUntil<State, Event>({ status, lastReadAt }: ReaderContext<State, Event>): number {
  if (status.kind === 'current') return Infinity
  if (status.kind === 'store-failed') return lastReadAt
  // The state is known to differ from that of the store, and nobody knows since when.
  return -Infinity
}

export function createStoreReader<State, Event>(
  block: Block,
  store: BlockStore,
  rules: StateRules<State, Event>,
): StoreReader<State> {
  const reader: ReaderContext<State, Event> = {
    block,
    store,
    rules,
    changes: createNotifier(),
    state: rules.initial,
    lastRecord: null,
    firstNewRecord: null,
    offeredWrapper: null,
    status: { kind: 'current' },
    lastReadAt: block.clock.now(),
  }
  return {
    state: () => reader.state,
    last: () => reader.lastRecord,
    readToEnd: () => readToEnd(reader),
    tagOfFirstNewRecord: (index) => (reader.firstNewRecord?.index === index ? reader.firstNewRecord.tag : undefined),
    applyOwnRecord: (stored, state) => {
      setLastRecord(reader, stored, state)
      reader.changes.notify()
    },
    offerKey: (wrapper) => {
      reader.offeredWrapper = wrapper
    },
    isFailing: () => reader.status.kind !== 'current',
    isRolledBack: () => reader.status.kind === 'rolled-back',
    listen: reader.changes.listen,
    currentUntil: () => currentUntil(reader),
  }
}
