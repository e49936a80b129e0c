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
  /** Also accepts snapshots with this key from now on. */
  readonly offerKey: (wrapper: KeyWrapper) => void
  readonly isFailing: () => boolean
  readonly isRolledBack: () => boolean
}

/** A refusal would stop a rolling restart, in which the key may change in both directions. */
function warnOfOtherKey({ name, formerWrapper }: Block, before: Position, { header }: Position): void {
  if (formerWrapper() === null || header.wrapper === before.header.wrapper) return
  emitWarning(
    `the state "${name}" in the store has changed to the ${header.wrapper === formerWrapper() ? 'second' : 'first'} unlock key of the pair; unless one of your processes did that, it is forged`,
    { code: 'LEASTWISE_UNLOCK_KEY_CHANGED' },
  )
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
  let offered: KeyWrapper | null = null
  let readAt = clock.now()
  let isFailing = false
  /** The store has a record that this process cannot open. An eviction may follow it. */
  let isBehind = false
  /** A store that went back may have lost an eviction, so this error is final. */
  let rollback: Error | null = null

  const rolledBack = (): Error =>
    (rollback ??= new Refusal(
      'STORE_ROLLED_BACK',
      `the store has lost records of "${name}"; if you have restored it, open the block again and repeat the lost changes; otherwise run checkStore, because a driver or a column may change or cut records`,
    ))
  const advance = ({ position, claimMs, record }: SealedRecord, next: State): void => {
    state = next
    last = { position, claimMs, bytes: record.length, seenAt: performance.now() }
  }
  const readAfter = async (known: Position | undefined): Promise<readonly StoredRecord[]> => {
    if (rollback !== null) throw rollback
    // The last known record is read again, because it proves that the store has not gone back.
    const records = await store.read(known?.index ?? 0)
    const [first] = records
    if (known !== undefined && (first === undefined || (first.index === known.index && tagOf(first) !== known.tag)))
      throw rolledBack()
    const added = records.filter(({ index }) => index > (known?.index ?? -1))
    // The records before the last snapshot may have a former unlock key.
    await inSlices(added.slice(Math.max(0, added.findLastIndex(isSnapshot))), async (stored) => {
      const opened = await openRecord(block, last?.position ?? null, stored, offered)
      if (known !== undefined && opened.position.id !== known.id) throw rolledBack()
      if (last !== null) warnOfOtherKey(block, last.position, opened.position)
      advance(opened, await replay(rules, isSnapshot(opened) ? rules.initial : state, opened.events))
    })
    return added
  }

  return {
    state: () => state,
    last: () => last,
    readToEnd: async () => {
      const known = last
      try {
        const added = await readAfter(known?.position)
        readAt = clock.now()
        isFailing = false
        isBehind = false
        return added
      } catch (error) {
        isFailing = true
        isBehind ||= errorCodeOf(error) !== 'STORE_FAILED'
        throw error
      } finally {
        if (isFailing || last !== known) changed.notify()
      }
    },
    take: (stored, next) => {
      advance(stored, next)
      changed.notify()
    },
    offerKey: (wrapper) => {
      offered = wrapper
    },
    isFailing: () => isFailing,
    isRolledBack: () => rollback !== null,
    listen: changed.listen,
    currentUntil: () => (isBehind ? -Infinity : isFailing ? readAt : Infinity),
  }
}
