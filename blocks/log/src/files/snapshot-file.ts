import { concatBytes } from '@leastwise/base'
import { MAX_SNAPSHOT_BYTES, type Position, type Snapshot } from '@leastwise/raftlog/entry.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { FILE_KIND } from '@leastwise/raftlog/format/file-header.ts'
import { snapshotName } from './file-names.ts'
import { FRAME_TYPE } from './frame.ts'
import { brokenFrame, frameWalk } from './frame-walk.ts'
import { type LogContext, type LogWriter, openProven } from './log-context.ts'
import { createSealedFile, type SealedFile } from './sealed-file.ts'

// Each chunk has its own checksum and tag. At this size their overhead is small, and an error still gives a useful
// position of the damage.
const CHUNK_BYTES = 1024 * 1024

/**
 * Identifies the base segment of a snapshot, which was started just before it. The snapshot's header records both
 * fields, so that opening can verify that snapshot and segments belong to the same history.
 */
export interface SnapshotBase {
  readonly sequence: bigint
  readonly tag: Uint8Array<ArrayBuffer>
}

/** Encrypts a snapshot into a durable temporary file. {@link publishSnapshot} gives the file its final name. */
export async function sealSnapshot(log: LogWriter, snapshot: Snapshot, base: SnapshotBase): Promise<SealedFile> {
  const { index, term, data } = snapshot
  const file = await createSealedFile(log, snapshotName(index), {
    kind: FILE_KIND.snapshot,
    sequence: base.sequence,
    index,
    term,
    previous: base.tag,
  })
  try {
    let at = 0
    for (let count = 0; ; count += 1) {
      const body = data.subarray(at, at + CHUNK_BYTES)
      at += body.length
      const last = at === data.length
      await file.write({ type: last ? FRAME_TYPE.lastChunk : FRAME_TYPE.chunk, count, index, term }, body)
      if (last) break
    }
    await file.sync()
    return file
  } catch (error) {
    await file.discard().catch(() => undefined)
    throw error
  }
}

/** Renames a snapshot file to its final name, durably. After a failure, the file may or may not have that name. */
export async function publishSnapshot(file: SealedFile, as?: string): Promise<void> {
  try {
    await file.publish(as)
  } catch (error) {
    await file.discard().catch(() => undefined)
    throw error
  }
  await file.close()
}

/** Encrypts a snapshot into its file. Resolves when the file is complete and durable under its final name. */
export async function writeSnapshot(log: LogContext, snapshot: Snapshot, base: SnapshotBase): Promise<void> {
  await publishSnapshot(await sealSnapshot(log, snapshot, base))
}

/**
 * Reads and decrypts the snapshot at `index`, and authenticates every chunk.
 *
 * @throws {@link RaftLogError} `RECORD_TRUNCATED`, `RECORD_NOT_AUTHENTIC` or `RECORD_MALFORMED` if the file is damaged,
 *   `LOG_GAP` if it is missing.
 */
export async function readSnapshot(log: LogContext, index: bigint): Promise<Snapshot> {
  const name = snapshotName(index)
  const file = await openProven(log, name, 'snapshot', index)
  if (file === null) throw new RaftLogError('LOG_GAP', 'the snapshot file is gone; restore the log from a backup')
  try {
    const { sizeBytes } = file.handle
    const walk = frameWalk(file, sizeBytes, log.suite)
    const chunks: Uint8Array[] = []
    let total = 0
    for (let last = false; !last;) {
      const place = walk.place()
      const step = await walk.next()
      if (step.kind === 'end' || step.kind === 'broken')
        throw brokenFrame(place, step.kind === 'end' || step.incomplete)
      if (step.kind === 'skipped') continue
      const { head, body } = step
      last = head.type === FRAME_TYPE.lastChunk
      total += body.length
      const fits = (last || head.type === FRAME_TYPE.chunk) && head.count === chunks.length
      if (!fits || head.index !== index || head.term !== file.header.term || total > MAX_SNAPSHOT_BYTES) {
        throw new RaftLogError(
          'RECORD_MALFORMED',
          'the snapshot chunk is out of sequence; restore the log from a backup',
          { place },
        )
      }
      chunks.push(body)
    }
    if (walk.offset() !== sizeBytes) {
      throw new RaftLogError(
        'RECORD_MALFORMED',
        'the snapshot has trailing data after its last chunk; restore the log from a backup',
        {
          place: walk.place(),
        },
      )
    }
    return { index, term: file.header.term, data: concatBytes(chunks) }
  } finally {
    await file.handle.close()
  }
}

/** Reads the newest snapshot. If the read fails because a newer snapshot has replaced the file, it reads that one. */
export async function readNewest(log: LogContext, newest: () => Position | null): Promise<Snapshot | null> {
  for (;;) {
    const at = newest()
    if (at === null) return null
    try {
      return { ...(await readSnapshot(log, at.index)), term: at.term }
    } catch (error) {
      if (newest() === at) throw error
    }
  }
}
