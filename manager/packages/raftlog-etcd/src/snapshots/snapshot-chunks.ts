import { equalBytes, formatHex } from '@leastwise/base'
import { EtcdLogError } from '@leastwise/external/etcd/errors.ts'
import type { Compare, Operation, RangeAnswer, TxnRequest } from '@leastwise/external/etcd/etcd.ts'
import { FRAME_TYPE } from '@leastwise/log/files/frame.ts'
import { MAX_SNAPSHOT_BYTES, type Snapshot } from '@leastwise/raftlog/entry.ts'
import type { SnapshotRecord } from '../head/head-record.ts'
import type { Places } from '../head/places.ts'
import { NO_TAG, VALUE_KIND } from '../keys/sealed-value.ts'
import { damaged } from '../log-refusals.ts'
import type { KnownHead, LogView } from '../log-view.ts'

/** Bytes of a snapshot in one value of etcd, which takes 1.5 MiB in a request. */
export const CHUNK_BYTES: number = 1024 * 1024
const ID_BYTES = 16
const RESEND_MS = 200

/** A snapshot that is stored in etcd, and is unused until a head refers to it. */
export interface Upload {
  readonly record: SnapshotRecord
  /** When its first chunk came into being. */
  readonly since: bigint
}

/** Writes a snapshot's chunks under a fresh id; null if the roster changed on the way, and the data key perhaps with it. */
export async function writeChunks(view: LogView, snapshot: Snapshot, signal: AbortSignal): Promise<Upload | null> {
  const { places, random } = view.parts
  const { index, term, data } = snapshot
  const id = formatHex(random.bytes(ID_BYTES))
  const chunks = Math.max(1, Math.ceil(data.length / CHUNK_BYTES))
  const roster = view.rosterRevision()
  let tag: Uint8Array<ArrayBuffer> = NO_TAG
  let since: bigint | null = null
  for (let number = 0; number < chunks; number += 1) {
    const body = data.subarray(number * CHUNK_BYTES, (number + 1) * CHUNK_BYTES)
    const type = number === chunks - 1 ? FRAME_TYPE.lastChunk : FRAME_TYPE.chunk
    const place = { kind: VALUE_KIND.chunk, sequence: BigInt(number), previous: tag }
    const sealed = view.seal(place, { type, count: number, index, term }, body)
    tag = sealed.tag
    const written = await putChunk(view, { key: places.chunk(id, number), value: sealed.value, roster }, signal)
    if (written === null) return null
    since ??= written
  }
  return since === null ? null : { record: { id, index, term, chunks, bytes: BigInt(data.length), tag }, since }
}

/**
 * Writes one chunk under this roster, never over one that is there. A retried or late write thus adds nothing under a
 * data key that is no longer used.
 *
 * @returns when the chunk came into being; null if there is another roster.
 */
async function putChunk(
  view: LogView,
  { key, value, roster }: { readonly key: string; readonly value: Uint8Array; readonly roster: bigint },
  signal: AbortSignal,
): Promise<bigint | null> {
  const { etcd, places, clock, patienceMs } = view.parts
  const request: TxnRequest = {
    compare: [
      { key: places.roster, target: 'modRevision', is: '=', value: roster },
      { key, target: 'version', is: '=', value: 0n },
    ],
    success: [{ kind: 'put', key, value }],
    failure: [{ kind: 'range', range: { key } }],
  }
  const until = clock.now() + patienceMs
  for (;;) {
    try {
      const { succeeded, revision, ranges } = await etcd.txn(request, { signal })
      return succeeded ? revision : (ranges[0]?.kvs[0]?.createRevision ?? null)
    } catch (error) {
      const again = error instanceof EtcdLogError && error.code === 'ETCD_UNREACHABLE'
      if (!again || clock.now() >= until) throw error
      await clock.sleep(RESEND_MS, { signal })
    }
  }
}

/**
 * A condition that the chunks have not been cleared. Clearing always removes all of them. The mere presence of the
 * first chunk is not enough, because a write that was sent before the clearing may have arrived after it.
 */
export const chunksStand = (places: Places, { record, since }: Upload): Compare => ({
  key: places.chunk(record.id, 0),
  target: 'createRevision',
  is: '=',
  value: since,
})

/** Removes every chunk but those of one snapshot, also what a writer that died has left. */
export function clearOthers({ snapshots, snapshot }: Places, keep: SnapshotRecord): readonly Operation[] {
  const kept = snapshot(keep.id)
  return [
    { kind: 'delete', key: snapshots.key, end: kept.key },
    { kind: 'delete', key: kept.end, end: snapshots.end },
  ]
}

/**
 * Reads the snapshot that a head names. Returns null if a chunk is missing, usually because a newer snapshot has
 * replaced this one.
 *
 * @param atOnce - Asks for all chunks in one call, so that no newer snapshot can replace them during the read.
 */
export async function readChunks(
  view: LogView,
  head: KnownHead,
  { atOnce, signal }: { readonly atOnce: boolean; readonly signal: AbortSignal },
): Promise<Snapshot | null> {
  const { record } = head
  if (record.snapshot === null) return null
  const { id, index, term, chunks, bytes, tag } = record.snapshot
  if (bytes > BigInt(MAX_SNAPSHOT_BYTES)) throw damaged('snapshot')
  const data = new Uint8Array(Number(bytes))
  let previous: Uint8Array = NO_TAG
  let at = 0
  for (let number = 0; number < chunks;) {
    signal.throwIfAborted()
    const page = await readPage(view, id, { number, withRest: atOnce && number === 0 }, signal)
    if (page.kvs.length === 0) return null
    for (const kv of page.kvs) {
      if (kv.key !== view.parts.places.chunk(id, number)) throw damaged('snapshot')
      const { clear, body } = await view.open(VALUE_KIND.chunk, kv.value, 'snapshot', signal)
      const type = number === chunks - 1 ? FRAME_TYPE.lastChunk : FRAME_TYPE.chunk
      const fits = clear.sequence === BigInt(number) && equalBytes(clear.previous, previous) && clear.head.type === type
      if (!fits || clear.head.index !== index || clear.head.term !== term || at + body.length > data.length)
        throw damaged('snapshot')
      data.set(body, at)
      at += body.length
      previous = clear.tag
      number += 1
    }
  }
  if (at !== data.length || !equalBytes(previous, tag)) throw damaged('snapshot')
  return { index, term, data }
}

/**
 * Reads one chunk, or with `withRest` also the later ones. The read uses the newest revision. A chunk never changes, and
 * an older revision might be compacted before a slow reader has finished.
 */
async function readPage(
  view: LogView,
  id: string,
  { number, withRest }: { readonly number: number; readonly withRest: boolean },
  signal: AbortSignal,
): Promise<RangeAnswer> {
  const { etcd, places, clock, patienceMs } = view.parts
  const key = places.chunk(id, number)
  const until = clock.now() + patienceMs
  for (let isAll = withRest; ; isAll = false)
    try {
      return await etcd.range(isAll ? { key, end: places.snapshot(id).end } : { key }, { signal })
    } catch (error) {
      const code = error instanceof EtcdLogError ? error.code : null
      // Several chunks may be too much for one answer. After a lost connection, the chunks read so far are kept.
      const wasTooMuch = isAll && (code === 'ETCD_ANSWER_INVALID' || code === 'ETCD_UNREACHABLE')
      if (wasTooMuch) continue
      if (code !== 'ETCD_UNREACHABLE' || number === 0 || clock.now() >= until) throw error
      await clock.sleep(RESEND_MS, { signal })
    }
}
