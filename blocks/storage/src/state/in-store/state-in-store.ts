// Opens the state of a block in a store, which is a database of the application that several processes may write. A
// block is an object that does one job and stores its own state, such as the result of `openCa`.
//
// The store holds numbered records, and takes only one record for each index. To change the state, a process reads to
// the end, decides its calls on that state, and appends their events at the next index. If two processes do this at
// once, the store takes one record and refuses the other. The loser reads the winner's record, decides its calls again
// on the newer state, and appends at the following index. So no stored decision rests on an outdated state.
//
// Three kinds of records have a special purpose:
// - A snapshot has the whole state. The records before it are then deleted, which is called a trim.
// - A claim asks the other processes to wait, so that a slow write does not lose each race. Claims affect only who
//   writes next, and never what is correct.
// - A fence is an empty record that takes the index of a failed write, which could otherwise still arrive. Until some
//   record has that index, the failed write is "in doubt".
//
// A call waits in `group-commit.ts`. Then `store-commit.ts` appends its events, or `store-rewrite.ts` replaces all
// records. Both use `store-reader.ts` and `store-writer.ts`, below which `record-parts.ts` splits large records.

import type { SerialQueue } from '@leastwise/base/async/serial-queue.ts'
import type { Block } from '../../block/open-block.ts'
import type { Store } from '../../stores/store.ts'
import { createCommitQueue, type QueueOptions } from '../commits/group-commit.ts'
import { replay } from '../commits/snapshots.ts'
import type { BlockState, StateRules } from '../commits/state-types.ts'
import { damaged } from '../records/state-file-codec.ts'
import { isSnapshot, sealSnapshot } from '../records/store-records.ts'
import { callStore, type StoreCalls } from '../store-calls/call-store.ts'
import { ALWAYS_IN_PARTS, inPartsOnceTooLarge } from '../store-calls/part-format.ts'
import { type PartedStore, storeInParts } from '../store-calls/record-parts.ts'
import { lockWithFirstKey, wrapperForNewState } from './change-unlock-key.ts'
import { createCommitWrite } from './store-commit.ts'
import { createStoreReader, type LastRecord, lastPositionOf } from './store-reader.ts'
import { createRewrites } from './store-rewrite.ts'
import { isLargeRecord, isSharedBlock, type StoreSession } from './store-session.ts'
import { createTrim, poll } from './store-upkeep.ts'
import { createStoreWriter } from './store-writer.ts'

/**
 * Chooses when the records of a block are split into parts. The rule `refuseParts` creates the error for a damaged
 * part, and is also the switch. A block with this rule (a journal or the secrets) stores every record as parts. Any
 * other block stores unsplit records until one is too large.
 */
function partedStoreFor<State, Event>(
  block: Block,
  storeCalls: StoreCalls,
  { refuseParts }: StateRules<State, Event>,
): PartedStore {
  if (refuseParts !== undefined) return storeInParts(storeCalls, refuseParts, ALWAYS_IN_PARTS)
  return storeInParts(storeCalls, () => damaged(block), inPartsOnceTooLarge(block.name))
}

function createSession<State, Event>(
  block: Block,
  storeCalls: StoreCalls,
  rules: StateRules<State, Event>,
): StoreSession<State, Event> {
  const store = partedStoreFor(block, storeCalls, rules)
  const reader = createStoreReader(block, store, rules)
  const writer = createStoreWriter(block, store, reader)
  return { block, rules, store, reader, writer, ...createTrim(store, block.clock) }
}

const isClaim = ({ claimMs }: LastRecord): boolean => claimMs !== undefined

/** Returns what the queue of the commits and the queue of the rewrites have in common. */
function queueOptionsFor<State, Event>(
  { block, rules, reader, writer }: StoreSession<State, Event>,
  storeCalls: StoreCalls,
): Omit<QueueOptions<State, Event>, 'write'> {
  const inTurn: SerialQueue = async (job) =>
    await storeCalls.inTurn(async () => {
      try {
        return await job()
      } finally {
        // If the job has left a claim as the last record, other writers would wait in vain. An empty record ends it.
        await writer.appendEmptyIf(isClaim)
      }
    })
  return {
    block,
    inTurn,
    evolve: rules.evolve,
    durableState: reader.state,
    failsAllCalls: storeCalls.isSilence,
    isInDoubt: writer.isInDoubt,
  }
}

/** Reads the state, or writes its first snapshot if the store has no record. */
async function loadOrCreate<State, Event>(session: StoreSession<State, Event>): Promise<void> {
  const { block, rules, reader, writer, trim } = session
  const records = await reader.readToEnd()
  if (records.length > 0) {
    const snapshot = records.findLast(isSnapshot)
    // A process may have died between a snapshot and its trim. The older records must still be deleted, because a
    // former unlock key may open them.
    const hasOlderRecords = snapshot !== undefined && snapshot !== records[0]
    if (hasOlderRecords) await trim(snapshot.index)
    return
  }
  block.checkMayCreate()
  const events = await rules.create()
  const firstSnapshot = await sealSnapshot(block, null, events, await wrapperForNewState(block))
  const firstState = await replay(rules, rules.initial, events)
  // The result does not matter. If another process has created the state first, the reader now has that state.
  // After a failed write, `probesSizeLimit` would append a small claim, to learn whether the record was too large. That
  // is impossible here, because the first record of a store must be a snapshot.
  await writer.write(firstSnapshot, firstState, { probesSizeLimit: false })
}

/**
 * Reads the records of other processes, until the block closes or the store has lost a known record. Each poll also
 * repeats a failed trim.
 */
function startPolling<State, Event>(
  { block, reader, writer, repeatTrim }: StoreSession<State, Event>,
  { inTurn, pollMs }: StoreCalls,
  hostStore: Store,
): void {
  const isLargeAndOld = (record: LastRecord): boolean =>
    isLargeRecord(record) && performance.now() - record.seenAt >= pollMs
  const read = async (): Promise<void> =>
    await inTurn(async () => {
      await reader.readToEnd()
      await repeatTrim()
      // Each poll of each process fetches the last record again, which is costly if that record is large. So its writer
      // appends an empty record, if no other has followed within one poll interval.
      await writer.appendEmptyIf(isLargeAndOld)
    })
  poll(block, hostStore, pollMs, { read, isFailing: reader.isFailing, isOver: reader.isRolledBack })
}

/** Opens the state of a block in a store that other processes may write too. It creates the state if it is missing. */
export async function openStateInStore<State, Event>(
  block: Block,
  hostStore: Store,
  rules: StateRules<State, Event>,
): Promise<BlockState<State, Event>> {
  const storeCalls = callStore(block, hostStore)
  const session = createSession(block, storeCalls, rules)
  const { reader, writer } = session
  const queueOptions = queueOptionsFor(session, storeCalls)
  const { commit, sync } = createCommitQueue({ ...queueOptions, write: createCommitWrite(session) })
  const { rewrite, rewrap } = createRewrites(session, queueOptions)

  await block.inTurn(async () => await loadOrCreate(session))
  await lockWithFirstKey(block, lastPositionOf(reader), rewrap)

  if (isSharedBlock(block)) startPolling(session, storeCalls, hostStore)

  const { state, listen, currentUntil } = reader
  const hasOtherKey = (): boolean => lastPositionOf(reader).header.wrapper !== block.wrapper()
  return { state, commit, sync, rewrite, rewrap, hasOtherKey, isInDoubt: writer.isInDoubt, listen, currentUntil }
}
