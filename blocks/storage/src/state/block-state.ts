// A block is a part that an application opens on its own, such as the CA, the join tokens or the secrets. Its state is
// a list of encrypted events: in a file for one process, or in a store (the application's database) that several
// processes may share.

import { existsSync } from 'node:fs'
import type { Block, BlockName } from '../block/open-block.ts'
import type { BlockState, StateRules } from './commits/state-types.ts'
import { openStateFile } from './in-file/state-file.ts'
import { openStateInStore } from './in-store/state-in-store.ts'
import { callStore } from './store-calls/call-store.ts'

/** Opens the state of a block in its directory or its store, and creates the state if it is missing. */
export async function openBlockState<State, Event>(
  block: Block,
  rules: StateRules<State, Event>,
): Promise<BlockState<State, Event>> {
  return block.store === null ? await openStateFile(block, rules) : await openStateInStore(block, block.store, rules)
}

/** Whether the directory or the store of this block holds a state of the block `name`. */
export async function hasStoredState(block: Block, name: BlockName): Promise<boolean> {
  if (block.store === null) return existsSync(block.pathOf('state', name))
  const records = await callStore({ ...block, name }, block.store).read(0)
  return records.length > 0
}
