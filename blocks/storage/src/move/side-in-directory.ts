// `moveBlocks` copies the state of a block from a source to a target, which are the sides of a move. This file reads
// and writes a side that is a state file.
//
// A marker is a line at the start of the file that says how far the move has come: `reserved` in a target, and `moved`
// in a retired source.

import { rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { replaceAtomically, syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import type { Block } from '../block/open-block.ts'
import { readIfPresent } from '../state/in-file/state-file-io.ts'
import { encodeMarker, markerIn } from '../state/records/move-marker.ts'
import { createHeader, decodeStateFile, encodeStateFile, NEWEST_VERSIONS } from '../state/records/state-file-codec.ts'
import type { Side } from './side.ts'

// Limit: events of one block that `moveBlocks` takes from or to a directory. Beyond it: `STATE_TOO_LARGE`.
const MAX_SNAPSHOT_BYTES = 383 * 1024 * 1024

/** The block holds the lock of the directory, so no other process changes the file. */
export async function sideInDirectory(block: Block): Promise<Side> {
  const path = block.pathOf('state')
  const temporary = block.pathOf('state.tmp')
  let bytes = await block.inTurn(async () => {
    // An earlier call may have died between a rename and its flush. A power failure must not undo that step later.
    await syncDirectory(dirname(path))
    return await readIfPresent(block, path)
  })
  const write = async (pieces: Iterable<Buffer>): Promise<void> =>
    await block.inTurn(async () => {
      await rm(temporary, { force: true })
      await replaceAtomically(path, temporary, pieces)
      block.stateFile.mayBeUnflushed = false
      bytes = await readIfPresent(block, path)
    })
  const status: Side['status'] = () =>
    bytes === null ? { kind: 'empty' } : (markerIn(block.name, bytes) ?? { kind: 'live' })
  return {
    maxSnapshotBytes: MAX_SNAPSHOT_BYTES,
    status,
    read: async () => {
      const file = bytes ?? Buffer.of()
      // The marker `moved` is one line before the unchanged content.
      const start = status().kind === 'moved' ? file.indexOf('\n') + 1 : 0
      // Only a state in a store has an id.
      return { records: (await decodeStateFile(block, file.subarray(start))).records, id: null }
    },
    // The marker comes before the former content. A target has no content yet.
    mark: async (marker) => await write([encodeMarker(block.name, marker), bytes ?? Buffer.of()]),
    fill: async ({ records }) => {
      const header = await createHeader(block, block.wrapper(), NEWEST_VERSIONS[block.name])
      const { pieces } = await encodeStateFile(header, records.flat())
      await write(pieces)
    },
  }
}
