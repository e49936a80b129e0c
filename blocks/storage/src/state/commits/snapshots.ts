// A snapshot is a list of events that rebuilds the whole state of a block, so that older records can be dropped. These
// steps are the same for a file and a store. A large or failed routine snapshot causes a warning, and no refusal.

import { asError } from '@leastwise/base/errors/coded-errors.ts'
import { inSlices } from '@leastwise/base/node/in-slices.ts'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import type { Block } from '../../block/open-block.ts'
import type { SnapshotItem, StateRules } from './state-types.ts'

/** The whole state is written again when the later records have its size, and this many bytes more. */
export const MIN_GROWTH_BYTES: number = 64 * 1024

/** Returns how many bytes are appended after a failed snapshot, before the next attempt. */
export const bytesUntilRetry = (snapshotBytes: number): number => (snapshotBytes + MIN_GROWTH_BYTES) / 4

/** Returns the events of a snapshot. */
export async function listSnapshot<State, Event>(
  rules: StateRules<State, Event>,
  state: State,
): Promise<SnapshotItem<Event>[]> {
  const events: SnapshotItem<Event>[] = []
  await inSlices(rules.snapshot(state), (event) => void events.push(event))
  return events
}

/** Returns the state after any number of stored events. */
export async function replay<State, Event>(
  rules: StateRules<State, Event>,
  formerState: State,
  events: Iterable<unknown>,
): Promise<State> {
  let state = formerState
  await inSlices(events, (event) => {
    state = rules.evolve(state, event as Event)
  })
  return state
}

/** Returns the state that a reader of this snapshot gets. So its writer also forgets what the snapshot leaves out. */
export async function stateOfSnapshot<State, Event>(
  rules: StateRules<State, Event>,
  state: State,
  snapshot: readonly SnapshotItem<Event>[],
): Promise<State> {
  return rules.afterSnapshot?.(state) ?? (await replay(rules, rules.initial, snapshot))
}

// Limit: snapshot of `openCa` or `openSecrets`.
// Beyond it: a warning. Above 1 GiB, or without enough heap, the next start may fail.
const LARGE_BYTES = 128 * 1024 * 1024
const warnedBlocks = new WeakSet<Block>()

/** Warns of a large snapshot, once for each block. To refuse the write would also stop the block's evictions. */
export function warnIfLarge(block: Block, bytes: number): void {
  if (bytes <= LARGE_BYTES || warnedBlocks.has(block)) return
  warnedBlocks.add(block)
  emitWarning(
    `"${block.name}" in ${block.place} has grown to ${Math.round(bytes / 2 ** 20)} MiB, and each start must hold it in memory; look for a machine that joins again and again, or for grants that never end`,
    { code: 'LEASTWISE_STATE_LARGE' },
  )
}

/** A routine snapshot only saves room. So its failure fails no call. */
export function warnOfSnapshot({ name, place }: Block, error: unknown): void {
  emitWarning(
    `a snapshot of "${name}" in ${place} has failed, and is repeated later; no change is lost: ${asError(error).message}`,
    { code: 'LEASTWISE_SNAPSHOT_FAILED' },
  )
}
