// Begins a segment, one file in the chain that makes up a log. It gets its final name only with its first frames
// (encrypted records) in it, so a crash leaves all of them or none.

import { formatHex } from '@leastwise/base'
import { encodeHardState, type HardState } from '@leastwise/raftlog/format/hard-state.ts'
import type { Commit } from './commit-loop.ts'
import type { Segment } from './directory-scan.ts'
import { segmentName } from './file-names.ts'
import { FRAME_TYPE } from './frame.ts'
import type { LogContext } from './log-context.ts'
import { createSealedFile, type NewFile, type SealedFile } from './sealed-file.ts'
import type { SpareFile } from './spare-files.ts'

export const segmentOf = (file: SealedFile): Segment => ({
  name: file.name,
  header: file.header,
  keyId: formatHex(file.header.keyId),
  sizeBytes: file.sizeBytes(),
})

export async function writeCommit(file: SealedFile, { index, term, count, body, state }: Commit): Promise<void> {
  const type = state === null ? FRAME_TYPE.entries : FRAME_TYPE.state
  await file.write({ type, count, index, term }, body)
}

/** The content with which a new segment gets its final name. */
export interface FirstFrames {
  /** A copy of the hard state, so that older segments can be removed. */
  readonly state: HardState | null
  readonly commit?: Commit
}

/** Creates the segment that follows `previousFile`, gives it its final name, and closes `previousFile`. */
export async function publishSegment(
  log: LogContext,
  headerFields: NewFile,
  { state, commit }: FirstFrames,
  previousFile: SealedFile | null,
  spare: SpareFile | null,
): Promise<SealedFile> {
  const { sequence, index, term } = headerFields
  const file = await createSealedFile(log, segmentName(sequence), headerFields, spare)
  try {
    if (state !== null) await writeCommit(file, { index, term, count: 0, body: encodeHardState(state), state })
    if (commit !== undefined) await writeCommit(file, commit)
    // Only the last segment may have bytes after its frames, even if they are zeros.
    await previousFile?.cutAhead()
    await file.publish()
    await previousFile?.close()
  } catch (error) {
    await file.close().catch(() => undefined)
    throw error
  }
  return file
}
