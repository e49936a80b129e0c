import { concatBytes, u32 } from '@leastwise/base'
import { type Entry, GROUP_COMMIT_BYTES, MAX_FRAME_ENTRIES, type Snapshot } from '@leastwise/raftlog/entry.ts'
import { FILE_KIND } from '@leastwise/raftlog/format/file-header.ts'
import { encodeHardState } from '@leastwise/raftlog/format/hard-state.ts'
import type { NextKey } from '../keys/log-keys.ts'
import type { Commit } from './commit-loop.ts'
import { nextName, segmentName, snapshotName } from './file-names.ts'
import { ENTRY_OVERHEAD_BYTES } from './frame.ts'
import type { LogContext } from './log-context.ts'
import { replay } from './replay.ts'
import { createSealedFile, type SealedFile } from './sealed-file.ts'
import { writeCommit } from './segment-file.ts'
import type { OwnedSegmentWriter } from './segment-writer.ts'
import { publishSnapshot, sealSnapshot } from './snapshot-file.ts'

/** Entries of one term, encoded as the body of a frame. */
export type EntryFrame = Omit<Commit, 'state'>

const sizeOf = (entries: readonly Entry[]): number =>
  entries.reduce((sum, { data }) => sum + ENTRY_OVERHEAD_BYTES + data.length, 0)

function frameOf(entries: readonly Entry[]): EntryFrame | null {
  const [first] = entries
  if (first === undefined) return null
  // count × (length(4) ‖ data)
  const body = concatBytes(entries.flatMap(({ data }) => [u32(data.length), data]))
  return { index: first.index, term: first.term, count: entries.length, body }
}

/** Encodes batches of entries as frames again. Small consecutive batches of the same term share a frame. */
export async function* framesOf(batches: AsyncIterable<readonly Entry[]>): AsyncGenerator<EntryFrame, void, void> {
  let pendingEntries: Entry[] = []
  for await (const batch of batches) {
    const joins =
      pendingEntries[0]?.term === batch[0]?.term &&
      pendingEntries.length + batch.length <= MAX_FRAME_ENTRIES &&
      sizeOf(pendingEntries) + sizeOf(batch) <= GROUP_COMMIT_BYTES
    if (joins) {
      pendingEntries.push(...batch)
      continue
    }
    const frame = frameOf(pendingEntries)
    if (frame !== null) yield frame
    pendingEntries = [...batch]
  }
  const frame = frameOf(pendingEntries)
  if (frame !== null) yield frame
}

/**
 * Removes the files that were written for a data key that was not saved. If a file remains, the log never uses it.
 */
export async function removeResealed(
  log: LogContext,
  files: readonly SealedFile[],
  snapshot: Snapshot | null,
): Promise<void> {
  for (const file of files) await file.discard()
  for (const { name } of files) await log.files.remove(nextName(name))
  if (snapshot !== null) await log.files.remove(nextName(snapshotName(snapshot.index)))
}

/**
 * Writes a snapshot, and all entries from the index `first` on, into new files under the next data key. Returns the new
 * segments, which are still open. They do not belong to the log before that key is saved.
 */
export async function writeResealed(
  log: LogContext,
  writer: Pick<OwnedSegmentWriter, 'lastTag' | 'list' | 'state' | 'terms'>,
  keys: NextKey,
  snapshot: Snapshot | null,
  first: bigint,
): Promise<readonly SealedFile[]> {
  const { lastTag, list, terms } = writer
  const under = { ...log, keys }
  const { index: end, term: lastTerm } = terms.last()
  const sealed: SealedFile[] = []
  const sealRange = async (from: bigint, to: bigint): Promise<SealedFile> => {
    const before = terms.at(from - 1n) ?? list().find(({ header }) => header.index === from)?.header.term ?? lastTerm
    const sequence = (sealed.at(-1) ?? list().at(-1))?.header.sequence ?? 0n
    const wanted = { kind: FILE_KIND.segment, index: from, term: before, previous: sealed.at(-1)?.tag() ?? lastTag() }
    const file = await createSealedFile(under, segmentName(sequence + 1n), { ...wanted, sequence: sequence + 1n })
    sealed.push(file)
    const state = writer.state()
    if (state !== null)
      await writeCommit(file, { index: from, term: before, count: 0, body: encodeHardState(state), state })
    const batches = replay(log, list(), { from, to, signal: undefined })
    for await (const frame of framesOf(batches)) await writeCommit(file, { ...frame, state: null })
    await file.publish(nextName(file.name))
    return file
  }
  try {
    const behind = (snapshot?.index ?? 0n) + 1n
    // The base segment of a snapshot must start after the snapshot, so earlier entries get a segment of their own.
    if (first < behind) await sealRange(first, behind - 1n)
    if (behind <= end) await sealRange(behind, end)
    // The last segment has no entries, because damage to its last frame would count as a torn write.
    const last = await sealRange(end + 1n, end)
    if (snapshot !== null) {
      const anchor = { sequence: last.header.sequence, tag: last.header.tag }
      const covering = await sealSnapshot(under, snapshot, anchor)
      await publishSnapshot(covering, nextName(covering.name))
    }
    return sealed
  } catch (error) {
    await removeResealed(log, sealed, snapshot).catch(() => undefined)
    throw error
  }
}
