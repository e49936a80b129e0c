import { EtcdLogError } from '@leastwise/external/etcd/errors.ts'
import type { KeyValue } from '@leastwise/external/etcd/etcd.ts'
import { MAX_FRAME_ENTRIES, type Snapshot } from '@leastwise/raftlog/entry.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { openFrameAt, readFrames } from '../frames/frame-reader.ts'
import { changeHead } from '../head/head-changes.ts'
import type { ChainEnd, HeadRecord } from '../head/head-record.ts'
import { damaged } from '../log-refusals.ts'
import type { KnownHead, LogView } from '../log-view.ts'
import { chunksStand, clearOthers, readChunks, writeChunks } from './snapshot-chunks.ts'

const MOST_UPLOADS = 8

/** Refuses a snapshot on this head; throws what the caller should see. */
export type SnapshotCheck = (record: HeadRecord) => void

/** The refusal of a snapshot because another manager saved one meanwhile. */
export const overtaken = (): EtcdLogError =>
  new EtcdLogError('LOG_CONFLICT', 'another manager saved a snapshot meanwhile; read the log and decide again')

/** Returns the term of the entry at a snapshot's index. A host may have passed the log's last term instead. */
async function termOf(view: LogView, head: KnownHead, { index, term }: Snapshot, signal: AbortSignal): Promise<bigint> {
  const { base, last } = head.record
  if (index === last.index || last.term === 1n || base.term === last.term) return last.term
  if (index === base.index) return base.term
  for await (const [entry] of readFrames(view, head, { from: index, to: index, signal })) return entry?.term ?? term
  return term
}

/**
 * Writes a snapshot beside the newest one, and makes it the newest in one step. With `restart`, all entries go in the
 * same step, and the log goes on behind it.
 */
export async function putSnapshot(
  view: LogView,
  given: Snapshot,
  { check, restart }: { readonly check: SnapshotCheck; readonly restart: boolean },
  signal: AbortSignal,
): Promise<KnownHead> {
  const { places } = view.parts
  const { index, data } = given
  for (let upload = 1; ; upload += 1) {
    const known = await view.refresh(signal)
    check(known.record)
    const term = restart
      ? given.term
      : await termOf(view, known, given, signal).catch(async (error: unknown) => {
          // Another manager may have saved a newer snapshot, and dropped the entry.
          check((await view.refresh(signal)).record)
          throw error
        })
    const under = view.roster().key.id
    const uploaded = await writeChunks(view, { index, term, data }, signal)
    if (uploaded === null) {
      if (upload === MOST_UPLOADS) throw overtaken()
      await view.learnRoster(signal)
      continue
    }
    const { record } = uploaded
    const attempt = { isStale: false }
    const done = await changeHead(
      view,
      {
        plan: (head) => {
          // A lost answer: it is there already.
          if (head.record.snapshot?.id === record.id) return null
          attempt.isStale = view.roster().key.id !== under
          if (attempt.isStale) return null
          check(head.record)
          const { last } = head.record
          const end: ChainEnd = { index, term, frames: last.frames, tag: last.tag }
          const rest = restart ? { last: end, base: end } : { last, base: head.record.base }
          return {
            record: { ...rest, snapshot: record },
            operations: [
              ...clearOthers(places, record),
              ...(restart ? [{ kind: 'delete' as const, ...places.frames }] : []),
            ],
            compare: [chunksStand(places, uploaded)],
            refused: overtaken,
          }
        },
      },
      signal,
    )
    if (!attempt.isStale) return done
    // The data key changed on the way, and a snapshot under the old one must not become the newest.
    if (upload === MOST_UPLOADS) throw overtaken()
  }
}

/** The newest snapshot, or null. */
export async function loadSnapshot(view: LogView, signal: AbortSignal): Promise<Snapshot | null> {
  let head = await view.refresh(signal)
  // The first attempt reads one chunk per call. If writers replace the snapshot faster, one call reads all chunks.
  for (let atOnce = false; ; atOnce = true) {
    try {
      const snapshot = await readChunks(view, head, { atOnce, signal })
      if (snapshot !== null || head.record.snapshot === null) return snapshot
    } catch (error) {
      if (!(error instanceof RaftLogError && error.code === 'RECORD_UNKNOWN_KEY')) throw error
    }
    const fresh = await view.refresh(signal)
    if (fresh.record.snapshot?.id === head.record.snapshot?.id) throw damaged('snapshot')
    head = fresh
  }
}

/**
 * Makes etcd forget what was there before a revision. It may keep that for its administrator: since 3.4.42, 3.5.28 and 3.6.9 a role
 * for some keys is not enough. Then the history stays until etcd compacts itself, and nothing in it is under a newer data key.
 */
export async function forgetHistory(
  { parts: { etcd, history } }: LogView,
  revision: bigint,
  signal: AbortSignal,
): Promise<void> {
  if (history !== 'forget') return
  try {
    await etcd.compact(revision, { signal })
  } catch (error) {
    if (!(error instanceof EtcdLogError && error.code === 'ETCD_REFUSED')) throw error
  }
}

/** Drops frames of which no entry lies after `upTo`, and the history of all that is gone. */
export async function compactLog(view: LogView, upTo: bigint, signal: AbortSignal): Promise<void> {
  const { places } = view.parts
  const head = await changeHead(
    view,
    {
      plan: async (now, ends) => {
        const { record } = now
        const base = upTo >= record.last.index ? record.last : await endBefore(view, now, upTo, ends)
        if (base.index <= record.base.index) return null
        return {
          record: { ...record, base },
          operations: [{ kind: 'delete', key: places.frames.key, end: places.frame(base.index + 1n) }],
        }
      },
    },
    signal,
  )
  await forgetHistory(view, head.seenAt, signal)
}

/** End of the last frame that reaches no further than `upTo`; the base if there is none. */
async function endBefore(
  view: LogView,
  { record, seenAt }: KnownHead,
  upTo: bigint,
  signal: AbortSignal,
): Promise<ChainEnd> {
  if (upTo <= record.base.index) return record.base
  const { etcd, places } = view.parts
  // In descending order etcd would read all frames to give the last one. One of so many entries ends a frame.
  const reach = upTo - BigInt(MAX_FRAME_ENTRIES)
  let low = (reach > record.base.index ? reach : record.base.index) + 1n
  let high = upTo
  let found: KeyValue | null = null
  for (let at = high; low <= high; at = (low + high) / 2n) {
    const range = { key: places.frame(at), end: places.frame(high + 1n), limit: 1 }
    const [kv] = (await etcd.range(range, { signal })).kvs
    if (kv === undefined) high = at - 1n
    else {
      found = kv
      low = (places.lastIndexAt(kv.key) ?? high) + 1n
    }
  }
  if (found === null || found.modRevision > seenAt) return record.base
  return (await openFrameAt(view, found, signal)).end
}
