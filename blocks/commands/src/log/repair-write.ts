import { concatBytes } from '@leastwise/base'
import { FRAME_TYPE } from '@leastwise/log/files/frame.ts'
import type { LogContext } from '@leastwise/log/files/log-context.ts'
import { framesOf } from '@leastwise/log/files/reseal.ts'
import { createSealedFile } from '@leastwise/log/files/sealed-file.ts'
import { openSegments } from '@leastwise/log/files/segments.ts'
import { writeSnapshot } from '@leastwise/log/files/snapshot-file.ts'
import { termRuns } from '@leastwise/log/files/term-runs.ts'
import { type Entry, MAX_SNAPSHOT_BYTES, type Snapshot } from '@leastwise/raftlog/entry.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { FILE_KIND, TAG_BYTES } from '@leastwise/raftlog/format/file-header.ts'
import type { LogFiles } from '@leastwise/raftlog/ports.ts'
import type { RepairPlan, Stretch } from './repair-plan.ts'
import { type NamedHeader, stepsOf } from './repair-survey.ts'
import { salvageName } from './salvage-name.ts'

/** Reads and authenticates the entries of a range again. Throws `LOG_FAILED` if an entry is now missing. */
async function* entriesOf(
  log: LogContext,
  { segment, from, to }: Stretch,
  signal: AbortSignal | undefined,
): AsyncGenerator<readonly Entry[], void, void> {
  let next = from
  for await (const step of stepsOf(log, segment, { mayBeTorn: false, endTag: segment.endTag, signal })) {
    if (step.kind !== 'frame') continue
    const entries = (step.entries ?? []).filter(({ index }) => index >= next && index <= to)
    if (entries.length === 0) continue
    if (entries[0]?.index !== next) throw changed()
    yield entries
    next += BigInt(entries.length)
    if (next > to) return
  }
  if (next <= to) throw changed()
}

const changed = (): RaftLogError =>
  new RaftLogError('LOG_FAILED', 'log changed while it was repaired; check that nothing else uses it, and repeat')

async function readWhole(log: LogContext, snapshot: NamedHeader, signal: AbortSignal | undefined): Promise<Snapshot> {
  const chunks: Uint8Array[] = []
  let size = 0
  for await (const step of stepsOf(log, snapshot, { mayBeTorn: false, signal })) {
    if (step.kind !== 'frame' || step.chunk === null) continue
    chunks.push(step.chunk)
    size += step.chunk.length
    if (size > MAX_SNAPSHOT_BYTES) throw changed()
  }
  return { index: snapshot.header.index, term: snapshot.header.term, data: concatBytes(chunks) }
}

/** Writes the repaired log of a plan into an empty directory. It is encrypted with the data key of the damaged log. */
export async function writeRepaired(
  source: LogContext,
  files: LogFiles,
  plan: NonNullable<RepairPlan['log']>,
  options: { readonly segmentBytes: number; readonly signal?: AbortSignal | undefined },
): Promise<void> {
  const { snapshot, before, stretches, state } = plan
  const start = { segments: [], terms: termRuns(before), state, lastTag: new Uint8Array(TAG_BYTES) }
  const log = { ...source, files }
  const segments = openSegments(log, start, options.segmentBytes)
  const put = async (part: (stretch: Stretch) => Stretch): Promise<void> => {
    for (const stretch of stretches.map(part).filter(({ from, to }) => from <= to)) {
      for await (const batch of framesOf(entriesOf(source, stretch, options.signal))) {
        await segments.commit({ ...batch, state: null })
      }
    }
  }
  try {
    const covered = snapshot?.header.index ?? 0n
    await put((stretch) => (stretch.to <= covered ? stretch : { ...stretch, to: covered }))
    if (snapshot !== null) {
      // The base segment of a snapshot must start after the snapshot, as in a normal log.
      const anchor = await segments.roll()
      await writeSnapshot(log, await readWhole(source, snapshot, options.signal), anchor)
    }
    await put((stretch) => (stretch.from > covered ? stretch : { ...stretch, from: covered + 1n }))
    // Write an empty segment. Without entries or a snapshot, only that segment shows that the log exists.
    if (stretches.length === 0) await segments.roll()
    await segments.end()
  } finally {
    await segments.close()
  }
}

/** A file in which a repair has saved intact entries that come after a gap. Both indices are inclusive. */
export interface Salvaged {
  readonly file: string
  readonly firstIndex: bigint
  readonly lastIndex: bigint
}

/** Writes a range of entries into an encrypted salvage file. A log never opens such a file as a segment. */
export async function writeSalvage(
  source: LogContext,
  files: LogFiles,
  stretch: Stretch,
  options: { readonly number: number; readonly signal?: AbortSignal | undefined },
): Promise<Salvaged> {
  const { from, to } = stretch
  const name = salvageName(from, to)
  const wanted = {
    kind: FILE_KIND.segment,
    sequence: BigInt(options.number),
    index: from,
    // The term of the entry before the gap is unknown.
    term: 0n,
    previous: new Uint8Array(TAG_BYTES),
  }
  const file = await createSealedFile({ ...source, files }, name, wanted)
  try {
    let term = 0n
    for await (const { index, count, body, ...batch } of framesOf(entriesOf(source, stretch, options.signal))) {
      term = batch.term
      await file.write({ type: FRAME_TYPE.entries, count, index, term }, body)
    }
    await file.write({ type: FRAME_TYPE.end, count: 0, index: to + 1n, term }, new Uint8Array(0))
    await file.publish()
  } catch (error) {
    await file.discard().catch(() => undefined)
    throw error
  }
  await file.close()
  return { file: name, firstIndex: from, lastIndex: to }
}
