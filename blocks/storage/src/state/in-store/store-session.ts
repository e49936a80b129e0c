// What the steps of a block in a store share. `state-in-store.ts` creates it, and explains how the steps fit together.

import type { Block } from '../../block/open-block.ts'
import type { StateRules } from '../commits/state-types.ts'
import type { PartedStore } from '../store-calls/record-parts.ts'
import type { LastRecord, StoreReader } from './store-reader.ts'
import type { Trim } from './store-upkeep.ts'
import type { StoreWriter } from './store-writer.ts'

/** The means by which one process reads and writes the records of one open block. */
export interface StoreSession<State, Event> extends Trim {
  readonly block: Block
  readonly rules: StateRules<State, Event>
  readonly store: PartedStore
  readonly reader: StoreReader<State>
  readonly writer: StoreWriter<State>
}

/**
 * A record above this size counts as large. It should not stay the last one, because each read fetches the last record
 * again. Its write also takes long enough to lose each race.
 */
export const SMALL_RECORD_BYTES = 4096

export const isLargeRecord = ({ bytes }: LastRecord): boolean => bytes > SMALL_RECORD_BYTES

/** Whether several processes may write the state of this block. An identity belongs to one process. */
export const isSharedBlock = ({ name }: Block): boolean => name !== 'identity'
