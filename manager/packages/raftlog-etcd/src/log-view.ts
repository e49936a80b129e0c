import { createNotifier, equalBytes } from '@leastwise/base'
import type { KeyValue, Operation } from '@leastwise/external/etcd/etcd.ts'
import { FRAME_TYPE } from '@leastwise/log/files/frame.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { decodeHead, encodeHead, type HeadRecord } from './head/head-record.ts'
import type { Places } from './head/places.ts'
import type { Roster } from './keys/roster.ts'
import { type RosterView, rosterView } from './keys/roster-view.ts'
import { decodeValue, NO_TAG, sealValue, VALUE_KIND } from './keys/sealed-value.ts'
import { damaged, missing, rolledBack } from './log-refusals.ts'
import type { SharedLogParts } from './shared-log.ts'

/** A head as etcd holds it. */
export interface KnownHead {
  readonly record: HeadRecord
  /** Revision of its last change: what a transaction is bound to. */
  readonly modRevision: bigint
  /** A revision of etcd at which it was the head. */
  readonly seenAt: bigint
  /** Data key that it lies under. */
  readonly keyId: string
  readonly tag: Uint8Array
  /** The stored bytes. */
  readonly value: Uint8Array
}

/** What every part of one open log works with. */
export interface LogParts extends Omit<SharedLogParts, 'pin' | 'remembered' | 'prefix'> {
  readonly places: Places
  readonly history: 'forget' | 'keep'
  readonly patienceMs: number
}

/** What this handle knows of the log, and how it learns more. */
export interface LogView extends RosterView {
  readonly parts: LogParts
  readonly head: () => KnownHead
  /** Calls `run` whenever a newer head is known, however this handle came to know it, until it is disposed. */
  readonly onHead: (run: () => void) => Disposable
  /** Reads the head, linearizably. */
  readonly refresh: (signal: AbortSignal) => Promise<KnownHead>
  /**
   * Takes over a head that came with another answer; null means that the key is absent. It must not be older than the
   * change `floor`, the one that was known when the question was asked.
   */
  readonly adopt: (
    kv: KeyValue | null,
    seenAt: bigint,
    signal: AbortSignal,
    floor?: bigint | null,
  ) => Promise<KnownHead>
  /** Runs one change of the head after the other, so that those of this handle do not race. */
  readonly inTurn: <T>(task: () => Promise<T>) => Promise<T>
  /** Takes over what this handle has written itself. */
  readonly wrote: (head: KnownHead, roster?: Roster) => void
  readonly sealHead: (record: HeadRecord, key?: Roster['key']) => { readonly put: Operation; readonly head: KnownHead }
}

/** Reads the head and the roster as of one revision. */
async function readBoth(
  { etcd, places }: LogParts,
  signal: AbortSignal,
): Promise<{ readonly revision: bigint; readonly head: KeyValue | null; readonly roster: KeyValue | null }> {
  const ranges: Operation[] = [places.head, places.roster].map((key) => ({ kind: 'range', range: { key } }))
  const answer = await etcd.txn({ compare: [], success: ranges }, { signal })
  return {
    revision: answer.revision,
    head: answer.ranges[0]?.kvs[0] ?? null,
    roster: answer.ranges[1]?.kvs[0] ?? null,
  }
}

function sealHead(parts: LogParts, record: HeadRecord, key: Roster['key']): ReturnType<LogView['sealHead']> {
  const place = { kind: VALUE_KIND.head, sequence: record.change, previous: NO_TAG }
  const { index, term } = record.last
  const body = encodeHead(record)
  const { value, tag } = sealValue(
    parts,
    key,
    place,
    { type: FRAME_TYPE.state, count: 0, index, term },
    body,
    parts.random,
  )
  return {
    put: { kind: 'put', key: parts.places.head, value },
    head: { record, modRevision: 0n, seenAt: 0n, keyId: key.id, tag, value },
  }
}

/** A view that knows nothing yet; {@link LogView.wrote} or `load` must come first. */
export function logView(parts: LogParts): LogView & { readonly load: (signal: AbortSignal) => Promise<boolean> } {
  const { etcd, places, suite } = parts
  const { takeRoster, wroteRoster, isRotating, checkOpen, ...keys } = rosterView(parts)
  let known: KnownHead | null = null
  let turn: Promise<unknown> = Promise.resolve()
  const headChanged = createNotifier()

  const know = (newer: KnownHead): void => {
    known = newer
    headChanged.notify()
  }
  const head = (): KnownHead => {
    if (known === null) throw new RangeError('log was not loaded')
    return known
  }

  const take = async (kv: KeyValue, seenAt: bigint, signal: AbortSignal, floor: bigint | null): Promise<KnownHead> => {
    if (known !== null && kv.modRevision === known.modRevision) {
      const seen = decodeValue(kv.value, suite)
      if (seen === null || !equalBytes(seen.tag, known.tag)) throw rolledBack()
      if (seenAt > known.seenAt) known = { ...known, seenAt }
      return known
    }
    const { clear, body } = await keys.open(VALUE_KIND.head, kv.value, 'head', signal)
    const record = decodeHead(body)
    if (record?.change !== clear.sequence) throw damaged('head')
    if (floor !== null && record.change < floor) throw rolledBack()
    const fresh = { record, modRevision: kv.modRevision, seenAt, keyId: clear.keyId, tag: clear.tag, value: kv.value }
    // An answer may be overtaken by a later one; that is no step back.
    if (known === null || record.change > known.record.change) {
      know(fresh)
      // A rotation that is over shows in the roster alone.
      if (isRotating()) await keys.learnRoster(signal)
    }
    const newest = head()
    if (record.change === newest.record.change && !equalBytes(fresh.tag, newest.tag)) throw rolledBack()
    return fresh.record.change >= newest.record.change ? fresh : newest
  }

  const adopt = async (
    kv: KeyValue | null,
    seenAt: bigint,
    signal: AbortSignal,
    floor: bigint | null,
    readUnder?: number,
  ): Promise<KnownHead> => {
    if (kv === null) throw known === null ? missing() : rolledBack()
    try {
      return await take(kv, seenAt, signal, floor)
    } catch (error) {
      if (!(error instanceof RaftLogError && error.code === 'RECORD_UNKNOWN_KEY')) throw error
      if (keys.roster().generation === readUnder) throw error
    }
    const { generation } = keys.roster()
    // Between the head and the roster others may have changed the data key, and be done with it: as of one moment both fit.
    const both = await readBoth(parts, signal)
    if (both.head === null || both.roster === null) throw rolledBack()
    takeRoster(both.roster)
    return await adopt(both.head, both.revision, signal, floor, generation)
  }

  return {
    parts,
    head,
    onHead: headChanged.listen,
    ...keys,
    load: async (signal) => {
      const answer = await readBoth(parts, signal)
      if (answer.head === null && answer.roster === null) return false
      if (answer.roster === null) throw damaged('roster')
      takeRoster(answer.roster)
      await adopt(answer.head, answer.revision, signal, null)
      return true
    },
    refresh: async (signal) => {
      const floor = known?.record.change ?? null
      const answer = await etcd.range({ key: places.head }, { signal })
      return await adopt(answer.kvs[0] ?? null, answer.revision, signal, floor)
    },
    adopt: async (kv, seenAt, signal, floor = null) => await adopt(kv, seenAt, signal, floor),
    inTurn: async (task) => {
      const mine = turn.then(task)
      turn = mine.catch(() => undefined)
      return await mine
    },
    wrote: (written, changed) => {
      if (changed !== undefined) wroteRoster(changed, written.modRevision)
      if (known === null || written.record.change > known.record.change) know(written)
    },
    sealHead: (record, key = keys.roster().key) => {
      checkOpen()
      return sealHead(parts, record, key)
    },
  }
}
