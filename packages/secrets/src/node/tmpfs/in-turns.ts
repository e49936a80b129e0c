// Splits the work on many files into short batches, so that the worker stays responsive and the work can be stopped.

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { SecretFile } from '../../ports.ts'

/** Creating or removing a file takes about as long as writing this many bytes. */
const FILE_BYTES = 8192
/** The size of one batch of synchronous work. A batch takes one to four milliseconds. */
const TURN_BYTES = 512 * 1024

/**
 * Calls `step` for each item, and yields to the event loop after each batch. The steps are synchronous, because on a
 * tmpfs that is six times faster than asynchronous calls.
 *
 * @param mayGoOn - Called after each pause. It throws to stop the work.
 * @param bytesOf - Returns how many bytes `step` writes for an item.
 */
export async function inTurns<Item>(
  items: Iterable<Item>,
  mayGoOn: () => void,
  step: (item: Item) => void,
  bytesOf: (item: Item) => number = () => 0,
): Promise<void> {
  let bytesLeft = TURN_BYTES
  for (const item of items) {
    if (bytesLeft <= 0) {
      await nextTurn()
      mayGoOn()
      bytesLeft = TURN_BYTES
    }
    step(item)
    bytesLeft -= FILE_BYTES + bytesOf(item)
  }
}

/** Like {@link inTurns}, for a step that writes the value of each file. */
export async function writeInTurns(
  files: readonly SecretFile[],
  mayGoOn: () => void,
  write: (file: SecretFile) => void,
): Promise<void> {
  await inTurns(files, mayGoOn, write, (file) => file.value.sizeBytes)
}
