// Changes the unlock key of a state in a store, when the application opens it with a pair of keys.
//
// Servers first get the pair `[previous, next]`, and then `[next, previous]`. A late process may still have the first
// pair after the change, and must not bring the previous key back. So the state remembers that key as retired. It stores
// only an empty box that the key opens. `lock` is an explicit order, so it ignores the retired key, and retires none.
//
// A state that is younger than the change has replaced no key, so it cannot tell the two pairs apart. The CA of the same
// store can, and is asked for it.

import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import type { KeyWrapper } from '@leastwise/base/ports.ts'
import type { Block } from '../../block/open-block.ts'
import type { Store } from '../../stores/store.ts'
import { markerIn } from '../records/move-marker.ts'
import { damaged } from '../records/state-file-codec.ts'
import { isSnapshot, openRecord, type Position } from '../records/store-records.ts'
import { callStore } from '../store-calls/call-store.ts'
import { inPartsOnceTooLarge } from '../store-calls/part-format.ts'
import { storeInParts } from '../store-calls/record-parts.ts'
import type { Rewrap } from './store-rewrite.ts'

async function isRetired(wrapper: KeyWrapper, { retiredKey }: Position): Promise<boolean> {
  if (retiredKey === undefined) return false
  return (await wrapper.unwrap(Uint8Array.fromBase64(retiredKey))) !== null
}

/** Returns null if the store has no CA that these keys open. */
async function readLastSnapshotOfCa(ca: Block, store: Store): Promise<Position | null> {
  try {
    const records = await storeInParts(callStore(ca, store), () => damaged(ca), inPartsOnceTooLarge('ca')).read(0)
    // A move marks the CA as moved before it reads the other blocks.
    const snapshot = records.findLast((stored) => isSnapshot(stored) && markerIn('ca', stored.record) === null)
    return snapshot === undefined ? null : (await openRecord(ca, null, snapshot)).position
  } catch (error) {
    // An outage does not show that there is no CA. To go on could bring the previous key back.
    if (errorCodeOf(error) === 'STORE_FAILED') throw error
    return null
  }
}

/** Whether the CA of the block's store is locked with the second key of the pair, and has retired the first. */
async function hasCaRetiredFirstKey(block: Block): Promise<boolean> {
  const pair = block.pairForCa()
  if (block.store === null || pair === null) return false
  const ca: Block = { ...block, name: 'ca', wrapper: () => pair.first, formerWrapper: () => pair.second }
  const position = await readLastSnapshotOfCa(ca, block.store)
  return position?.header.wrapper === pair.second && (await isRetired(pair.first, position))
}

async function isFirstKeyRetired(block: Block, firstWrapper: KeyWrapper, position: Position): Promise<boolean> {
  return (await isRetired(firstWrapper, position)) || (await hasCaRetiredFirstKey(block))
}

/** A new state gets the first key of a pair, unless that key is retired. */
export async function wrapperForNewState(block: Block): Promise<KeyWrapper | null> {
  return (await hasCaRetiredFirstKey(block)) ? block.formerWrapper() : block.wrapper()
}

async function emptyBoxOf(wrapper: KeyWrapper): Promise<string> {
  return (await wrapper.wrap(Uint8Array.of())).toBase64()
}

/** Locks a state that has the second key of the block's pair with the first key, unless that key is retired. */
export async function lockWithFirstKey(block: Block, position: Position, rewrap: Rewrap): Promise<void> {
  const firstWrapper = block.wrapper()
  const storedWrapper = position.header.wrapper
  if (firstWrapper === null || storedWrapper === null || storedWrapper === firstWrapper) return
  if (await isFirstKeyRetired(block, firstWrapper, position)) {
    // An operator who wants the first key back must not discard the second one.
    emitWarning(
      `"${block.name}" in the store stays locked with the second unlock key of the pair, because the first key was replaced earlier; give this process the present keys, or call lock to return to the first key`,
      { code: 'LEASTWISE_KEY_RETIRED' },
    )
    return
  }
  await rewrap(firstWrapper, await emptyBoxOf(storedWrapper))
  block.keyChanged()
}

/** A move always locks its target with the first key. It retires the same key as an opening of the source would. */
export async function retiredKeyAfterMove(block: Block, position: Position): Promise<string | undefined> {
  const firstWrapper = block.wrapper()
  const storedWrapper = position.header.wrapper
  if (firstWrapper === null || storedWrapper === null || storedWrapper === firstWrapper) return position.retiredKey
  if (await isFirstKeyRetired(block, firstWrapper, position)) return position.retiredKey
  return await emptyBoxOf(storedWrapper)
}
