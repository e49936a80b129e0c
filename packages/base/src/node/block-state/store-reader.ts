// Follows the records of a block in a store, and authenticates each before it is applied. A store that has lost or
// replaced a known record may have lost an eviction, so the reader then fails for good.

import { createNotifier } from '../../async/notifier.ts'
import { errorCodeOf } from '../../errors/coded-errors.ts'
import type { KeyWrapper } from '../../ports.ts'
import { inSlices } from '../block/in-slices.ts'
import type { Block } from '../block/open-block.ts'
import type { StoredRecord } from '../stores/store.ts'
import { emitWarning } from '../warning.ts'
import type { BlockStore } from './call-store.ts'
import { replay } from './snapshots.ts'
import type { BlockState, StateRules } from './state-types.ts'
import { isSnapshot, openRecord, type Position, type SealedRecord, tagOf } from './store-records.ts'

/** The last record that a process has read or written. */
export interface LastRecord extends Pick<SealedRecord, 'claimMs' | 'position'> {
  readonly bytes: number
  /** The value of `performance.now()` when this process has learnt of it. */
  readonly seenAt: number
}

/** The state that a store has, as far as this process knows. Only one call may run at a time. */
export interface StoreReader<State> extends Pick<BlockState<State, never>, 'currentUntil' | 'listen' | 'state'> {
  /** Null until the store has a record. */
  readonly last: () => LastRecord | null
  /** Reads and applies the new records, and returns them. */
  readonly readToEnd: () => Promise<readonly StoredRecord[]>
  /** Takes a record that this process has stored, with the state after it. */
  readonly take: (stored: SealedRecord, state: State) => void
  /** Also accepts snapshots with this new unlock key from now on, because another process may have set it already. */
  readonly offerKey: (wrapper: KeyWrapper) => void
  readonly isFailing: () => boolean
  readonly isRolledBack: () => boolean
}

/**
 * Warns if a record has another unlock key than the one before it. To change that key, the host gives a pair: first the
 * new key, and second the former one. Both are accepted, so a thief of the former key could forge a snapshot. This is
 * only a warning, because the key may change in both directions during a rolling restart.
 */
function warnOfOtherKey({ name, formerWrapper }: Block, before: Position, { header }: Position): void {
  if (formerWrapper() === null || header.wrapper === before.header.wrapper) return
  emitWarning(
    `the state "${name}" in the store has changed to the ${header.wrapper === formerWrapper() ? 'second' : 'first'} unlock key of the pair; unless one of your processes did that, it is forged`,
    { code: 'LEASTWISE_UNLOCK_KEY_CHANGED' },
  )
}

/**
 * Whether the store has lost or replaced a known record, judged by a read from that record's index on. If the result
 * begins at a later index, the known record was only trimmed.
 */
function hasLost(knownPosition: Position, [firstRecord]: readonly StoredRecord[]): boolean {
  if (firstRecord === undefined) return true
  return firstRecord.index === knownPosition.index && tagOf(firstRecord) !== knownPosition.tag
}

export function createStoreReader<State, Event>(
  block: Block,
  store: BlockStore,
  rules: StateRules<State, Event>,
): StoreReader<State> {
  const { name, clock, Refusal } = block
  const changed = createNotifier()
  let state = rules.initial
  let last: LastRecord | null = null
  let offeredWrapper: KeyWrapper | null = null
  let lastReadAt = clock.now()
  let isFailing = false
  /** The store has a record that this process cannot open. An eviction may follow it. */
  let isBehind = false
  /** A store that went back may have lost an eviction, so this error is final. */
  let rollbackError: Error | null = null

  const rolledBack = (): Error =>
    (rollbackError ??= new Refusal(
      'STORE_ROLLED_BACK',
      `the store has lost records of "${name}"; if you have restored it, open the block again and repeat the lost changes; otherwise run checkStore, because a driver or a column may change or cut records`,
    ))
  const advance = ({ position, claimMs, record }: SealedRecord, nextState: State): void => {
    state = nextState
    last = { position, claimMs, bytes: record.length, seenAt: performance.now() }
  }
  const readAfter = async (knownPosition: Position | undefined): Promise<readonly StoredRecord[]> => {
    if (rollbackError !== null) throw rollbackError
    // The last known record is read again, because it proves that the store has not gone back.
    const records = await store.read(knownPosition?.index ?? 0)
    if (knownPosition !== undefined && hasLost(knownPosition, records)) throw rolledBack()
    const newRecords = records.filter(({ index }) => index > (knownPosition?.index ?? -1))
    // The records before the last snapshot may have a former unlock key, so they are skipped.
    const start = Math.max(0, newRecords.findLastIndex(isSnapshot))
    await inSlices(newRecords.slice(start), async (stored) => {
      const openedRecord = await openRecord(block, last?.position ?? null, stored, offeredWrapper)
      // A state keeps its random id. Another id means that the store now holds another state under this name.
      const isOtherState = knownPosition !== undefined && openedRecord.position.id !== knownPosition.id
      if (isOtherState) throw rolledBack()
      if (last !== null) warnOfOtherKey(block, last.position, openedRecord.position)
      const stateBefore = isSnapshot(openedRecord) ? rules.initial : state
      advance(openedRecord, await replay(rules, stateBefore, openedRecord.events))
    })
    return newRecords
  }

  return {
    state: () => state,
    last: () => last,
    readToEnd: async () => {
      const lastBefore = last
      try {
        const newRecords = await readAfter(lastBefore?.position)
        lastReadAt = clock.now()
        isFailing = false
        isBehind = false
        return newRecords
      } catch (error) {
        isFailing = true
        // `STORE_FAILED` means that the read itself has failed. Any other error is about the records that it returned.
        isBehind ||= errorCodeOf(error) !== 'STORE_FAILED'
        throw error
      } finally {
        if (isFailing || last !== lastBefore) changed.notify()
      }
    },
    take: (stored, nextState) => {
      advance(stored, nextState)
      changed.notify()
    },
    offerKey: (wrapper) => {
      offeredWrapper = wrapper
    },
    isFailing: () => isFailing,
    isRolledBack: () => rollbackError !== null,
    listen: changed.listen,
    // The last time at which the state is known to be current. While reads succeed, that time has no end. After a
    // record that does not open, the state is known to be outdated, so there is no such time.
    currentUntil: () => {
      if (isBehind) return -Infinity
      return isFailing ? lastReadAt : Infinity
    },
  }
}
