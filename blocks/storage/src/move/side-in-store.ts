// A move (`moveBlocks`) copies the state of a block from a source to a target. This file reads and writes one of these
// two sides, if that side is in a store. `side.ts` describes each method.
//
// A store takes only one record for each index. A record that is too large for it is written in parts. A marker is a
// record that says how far the move has come: `reserved` in a target, and `moved` in a retired source.
//
// A fence takes the next index with a record that changes nothing, so that a delayed write for that index fails.

import { isDeepStrictEqual } from 'node:util'
import { inSlices } from '@leastwise/base/node/in-slices.ts'
import type { Block } from '../block/open-block.ts'
import { retiredKeyAfterMove } from '../state/in-store/change-unlock-key.ts'
import { encodeMarker, markerIn } from '../state/records/move-marker.ts'
import { damaged } from '../state/records/state-file-codec.ts'
import { isSnapshot, openRecord, type Position, sealEvents, sealSnapshot } from '../state/records/store-records.ts'
import { callStore } from '../state/store-calls/call-store.ts'
import { ALWAYS_IN_PARTS, inPartsOnceTooLarge } from '../state/store-calls/part-format.ts'
import { type PartedStore, storeInParts } from '../state/store-calls/record-parts.ts'
import type { Store, StoredRecord } from '../stores/store.ts'
import type { Side } from './side.ts'

// Limit: events of one block that `moveBlocks` takes from a store to a store. Beyond it: `STATE_TOO_LARGE`.
const MAX_SNAPSHOT_BYTES = 511 * 1024 * 1024

function statusOf({ name }: Block, records: readonly StoredRecord[]): ReturnType<Side['status']> {
  const last = records.at(-1)
  if (last === undefined) return { kind: 'empty' }
  const marker = markerIn(name, last.record)
  // A marker is not authenticated, so `reserved` counts only as the sole record. Behind a state, a forged one would let
  // the move replace that state, and roll back its running servers unnoticed.
  const isOnlyRecord = last.index === 0 && records.length === 1
  return marker !== null && (marker.kind === 'moved' || isOnlyRecord) ? marker : { kind: 'live' }
}

/** Returns the last snapshot and the records after it. They end before the marker `moved`, which a fence may repeat. */
function recordsOfState(block: Block, records: readonly StoredRecord[]): readonly StoredRecord[] {
  const status = statusOf(block, records)
  // In a retired source, `status` is the marker `moved`. Its copies at the end are cut off.
  const isStateRecord = ({ record }: StoredRecord): boolean => !isDeepStrictEqual(markerIn(block.name, record), status)
  const stateRecords = status.kind === 'moved' ? records.slice(0, records.findLastIndex(isStateRecord) + 1) : records
  const start = stateRecords.findLastIndex(isSnapshot)
  if (start === -1) throw damaged(block)
  return stateRecords.slice(start)
}

/** Servers may write the store at the same time. Each write is a conditional append, and nothing is trimmed. */
export async function sideInStore(block: Block, hostStore: Store): Promise<Side> {
  const partMode = block.name === 'secrets' ? ALWAYS_IN_PARTS : inPartsOnceTooLarge(block.name)
  const connect = (): PartedStore => storeInParts(callStore(block, hostStore), () => damaged(block), partMode)
  let store = connect()
  /** All records at first and after `refresh`. After `append`, only those from the index of that append on. */
  let lastRecords = await store.read(0)
  /** The position of the state's last record at the last `read`. A marker does not count. */
  let stateEnd: Position | null = null
  const lastIndex = (): number => lastRecords.at(-1)?.index ?? -1
  /** Tries to append a record, and then reads from its index on. Another writer's record may be there. */
  const append = async (next: StoredRecord): Promise<void> => {
    if (store.isOversized(next.record)) store.useParts()
    const isStored = await store.append(next)
    // A delayed first part of an earlier write may have taken the place. The append is then refused, although no whole
    // record has its index. The read shows that part to `store`, which writes the second attempt in parts after it.
    if (!isStored && (await store.read(next.index)).length === 0) await store.append(next)
    const added = await store.read(next.index)
    if (added.length === 0)
      throw new block.Refusal('STORE_FAILED', 'the store has refused or changed a record; test it with checkStore')
    lastRecords = added
  }
  const mark: Side['mark'] = async (marker) =>
    await append({ index: lastIndex() + 1, record: encodeMarker(block.name, marker) })
  const refresh = async (): Promise<void> => {
    // A store in parts remembers its own writes, so it would not show a record that the database has cut.
    store = connect()
    lastRecords = await store.read(0)
  }
  return {
    maxSnapshotBytes: MAX_SNAPSHOT_BYTES,
    status: () => statusOf(block, lastRecords),
    refresh,
    read: async () => {
      await refresh()
      const records: (readonly unknown[])[] = []
      await inSlices(recordsOfState(block, lastRecords), async (stored) => {
        const { events, position } = await openRecord(block, stateEnd, stored)
        records.push(events)
        stateEnd = position
      })
      if (stateEnd === null) return { records, id: null }
      return { records, id: stateEnd.id, retiredKey: await retiredKeyAfterMove(block, stateEnd) }
    },
    mark,
    fill: async ({ records, retiredKey }, id) =>
      await append(await sealSnapshot(block, { index: lastIndex(), id, retiredKey }, records.flat(), block.wrapper())),
    // A retired source repeats its marker. A state gets an empty record, which is chained to the state's last record.
    // So a state gets no fence if a record has been added since the last `read`.
    fence: async () => {
      const status = statusOf(block, lastRecords)
      if (status.kind === 'moved') await mark(status)
      else if (stateEnd?.index === lastIndex()) await append(sealEvents(stateEnd, '[]'))
    },
    finish: async () => {
      // Each poll of a server fetches the last record again. So an empty record follows the large snapshot. If this
      // append is refused, another record follows the snapshot already.
      if (stateEnd?.snapshotIndex === lastIndex()) await store.append(sealEvents(stateEnd, '[]'))
    },
  }
}
