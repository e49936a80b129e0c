import {
  awaitUnlessAborted,
  type Clock,
  createDeadline,
  joinSignals,
  readMonotonic,
  whenAborted,
} from '@leastwise/base'
import type { CallOptions, KeyValueStore, TxnAnswer, WatchAnswer } from '@leastwise/raftlog-etcd'
import type { KeyTable, Span } from './key-table.ts'
import { compacted, isWithin, planTransaction, readRange, refused, spanOf } from './plan-transaction.ts'
import { RecordFollower } from './record-follower.ts'
import type { Step } from './record-format.ts'
import { createRecordWriter, type RecordWriter } from './record-writer.ts'
import { createStoreCalls, type ManagerStore, storeFailed } from './store-calls.ts'
import { createTrimmer } from './trim-records.ts'

/** The pause between two reads for the changes of other processes. */
const POLL_MS = 400
/**
 * Each record renews all leases of its writer, and the others add this time to a lease. So the manager's test write,
 * which comes every 5 seconds, is all that a quiet process appends.
 */
const HEARTBEAT_MS = 6000
/** How long `close` waits for a call of the store, so that the host can close its database afterwards. */
const CLOSE_TIMEOUT_MS = 1000

interface Leases {
  readonly grant: (ttlMs: number, signal: AbortSignal) => ReturnType<KeyValueStore['grantLease']>
  readonly keep: (lease: bigint, signal: AbortSignal) => Promise<number>
  /** Returns the steps that end the expired leases, or null. */
  readonly planEnds: (table: KeyTable) => readonly Step[] | null
}

/** No clocks are compared: any process ends a lease when it has seen no record of the owner for too long. */
function createLeases(copy: RecordFollower, writer: RecordWriter, now: () => number): Leases {
  /** The last renewal of each lease of this process. A lease that its holder has abandoned expires too. */
  const keptAt = new Map<number, number>()
  return {
    grant: async (wantedMs, signal) => {
      const ttlMs = Math.ceil(wantedMs / 1000) * 1000
      let id = 0
      await writer.write(
        ({ revision }) => [{ kind: 'lease', id: (id = revision + 1), owner: writer.id, ttlMs }],
        signal,
      )
      return { lease: BigInt(id), ttlMs }
    },
    keep: async (lease, signal) => {
      const id = Number(lease)
      if (copy.table.leases.has(id)) keptAt.set(id, now())
      const isDue = ({ leases }: KeyTable): boolean => leases.has(id) && now() - writer.provenAt() > HEARTBEAT_MS
      if (isDue(copy.table)) await writer.write((table) => (isDue(table) ? [] : null), signal, -Infinity)
      return copy.table.leases.get(id)?.ttlMs ?? 0
    },
    planEnds: ({ leases }) => {
      for (const id of keptAt.keys()) if (!leases.has(id)) keptAt.delete(id)
      for (const { id, owner } of leases.values()) if (owner === writer.id && !keptAt.has(id)) keptAt.set(id, now())
      const expired = [...leases.values()].filter(
        ({ id, ttlMs }) => now() - (keptAt.get(id) ?? copy.heardAt.get(id) ?? now()) > ttlMs + HEARTBEAT_MS,
      )
      return expired.length === 0 ? null : expired.map(({ id }) => ({ kind: 'end', id }))
    },
  }
}

async function* watchSpan(
  copy: RecordFollower,
  span: Span,
  from: number,
  signal: AbortSignal,
): AsyncGenerator<WatchAnswer> {
  signal.throwIfAborted()
  if (from <= copy.forgotten) throw compacted()
  for (let next = from; ; ) {
    signal.throwIfAborted()
    if (copy.failure !== null) throw copy.failure
    if (next <= copy.lastDropped) throw compacted()
    const unseen = copy.since(next)
    if (unseen.length === 0) await copy.changed.wait(signal)
    for (const { revision, changes } of unseen) {
      const modRevision = BigInt(revision)
      const events = changes
        .filter(({ key }) => isWithin(span, key))
        .map(({ key, after }) => {
          const value = new Uint8Array(after?.value ?? [])
          return { kind: after === undefined ? 'delete' : 'put', key, value, modRevision } as const
        })
      if (events.length > 0) yield { revision: modRevision, events }
      next = revision + 1
    }
  }
}

/**
 * Creates the key-value store of a shared log on the host's `Store`. Each process holds all keys in memory. It decides a
 * transaction on its copy, and appends the effects at the next index. After a conflict it reads and decides again.
 */
export function createKeyValueClient(store: ManagerStore, clock: Clock): KeyValueStore {
  const now = (): number => readMonotonic(clock)
  // The second signal ends the calls of the store that are still running.
  const [closing, closed] = [new AbortController(), new AbortController()]
  const calls = createStoreCalls(store, clock, closed.signal)
  const copy = new RecordFollower(calls, now)
  const writer = createRecordWriter(calls, copy, clock)
  const leases = createLeases(copy, writer, now)
  const trim = createTrimmer(calls, copy, writer)

  const poll = async ({ signal }: CallOptions): Promise<never> => {
    for (;;) {
      await clock.sleep(POLL_MS, { signal })
      // A failed read reaches the watches, and a failed append is repeated.
      await writer.write(leases.planEnds, signal, now() - POLL_MS / 2).catch(() => undefined)
    }
  }
  poll(closing).catch(() => undefined)

  /** The method rejects as soon as the caller's signal aborts. */
  const method =
    <Given, Result>(run: (given: Given, signal: AbortSignal) => Promise<Result>) =>
    async (given: Given, options: CallOptions): Promise<Result> => {
      options.signal.throwIfAborted()
      closing.signal.throwIfAborted()
      using joined = joinSignals(options.signal, closing.signal)
      return await awaitUnlessAborted(run(given, joined.signal), options.signal)
    }
  const close = async (): Promise<void> => {
    const reason = storeFailed('the client of the store is closed')
    closing.abort(reason)
    using patience = createDeadline(undefined, CLOSE_TIMEOUT_MS, clock)
    await Promise.race([writer.idle(), whenAborted(patience.signal)])
    closed.abort(reason)
  }
  return {
    range: method(async (request) => {
      if (request.revision === undefined || request.revision > copy.table.revision) await writer.refresh(now())
      return readRange(copy, request)
    }),
    txn: method(async (request, signal) => {
      let answer: TxnAnswer = { revision: 0n, succeeded: false, ranges: [] }
      await writer.write(() => {
        const planned = planTransaction(copy, request)
        answer = planned.answer
        return planned.steps.length === 0 ? null : planned.steps
      }, signal)
      return answer
    }),
    compact: method(async (revision, signal) => {
      await writer.refresh(now())
      if (revision > copy.table.revision) throw refused('the revision lies in the future')
      copy.forget(Number(revision))
      await trim(signal)
    }),
    async *watch(range, revision, options) {
      using joined = joinSignals(options.signal, closing.signal)
      yield* watchSpan(copy, spanOf(range), Number(revision), joined.signal)
    },
    grantLease: method(leases.grant),
    keepLease: method(leases.keep),
    revokeLease: method(async (lease, signal) => {
      const id = Number(lease)
      await writer.write((table) => (table.leases.has(id) ? [{ kind: 'end', id }] : null), signal)
    }),
    close,
    [Symbol.asyncDispose]: close,
  }
}
