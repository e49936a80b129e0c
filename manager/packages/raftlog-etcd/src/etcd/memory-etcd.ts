import { EtcdLogError } from '@leastwise/external/etcd/errors.ts'
import type { EtcdClient, KeyRange, WatchAnswer } from '@leastwise/external/etcd/etcd.ts'
import type { Clock } from '@leastwise/raftlog/ports.ts'
import { compacted, type MemoryStore, memoryStore, within } from './memory-store.ts'

/** An in-memory store for tests and simulations. It behaves like etcd in all calls that this package makes. */
export interface MemoryEtcd {
  /** Returns a new client. Closing a client does not affect other clients. */
  readonly connect: () => EtcdClient
  /** Ends the leases that have expired by the clock. Every call of a client does this too. */
  readonly tick: () => void
  /** Ends all open watches, as a lost connection would. */
  readonly dropWatches: () => void
  readonly revision: () => bigint
}

/** Options of {@link memoryEtcd}. */
export interface MemoryEtcdOptions {
  readonly clock: Pick<Clock, 'now'>
  /** The quota for all values and their history. Above it, writes are refused. The default is no limit. */
  readonly quotaBytes?: number
}

interface Watcher {
  readonly wake: () => void
  readonly drop: () => void
}

const unreachable = (what: string): EtcdLogError => new EtcdLogError('ETCD_UNREACHABLE', `${what}; try again`)

/** What a watch uses of the store and of its client. */
interface WatchParts {
  readonly history: MemoryStore['history']
  readonly watchers: Set<Watcher>
  readonly begin: (signal: AbortSignal) => Promise<void>
  readonly isClosed: () => boolean
}

/** Yields the changes in a range from the revision `from` on. It is one of `watchers` until it ends. */
async function* watch(
  { history, watchers, begin, isClosed }: WatchParts,
  range: KeyRange,
  from: bigint,
  signal: AbortSignal,
): AsyncGenerator<WatchAnswer, void, void> {
  await begin(signal)
  let next = from
  const cut = { off: false }
  let wake = (): void => undefined
  const watcher: Watcher = {
    wake: () => {
      wake()
    },
    drop: () => {
      cut.off = true
      wake()
    },
  }
  const onAbort = (): void => {
    wake()
  }
  watchers.add(watcher)
  signal.addEventListener('abort', onAbort, { once: true })
  try {
    for (;;) {
      signal.throwIfAborted()
      if (cut.off || isClosed()) throw unreachable('watch was cut off')
      if (next <= history.compacted()) throw compacted()
      const seen = history.revision()
      for (const { revision, events } of history.changes(next)) {
        const matching = events.filter(({ key }) => within(range, key))
        if (matching.length > 0) yield { revision, events: matching }
      }
      next = seen + 1n
      if (history.revision() > seen) continue
      await new Promise<void>((resolve) => {
        wake = resolve
        if (signal.aborted || cut.off) resolve()
      })
    }
  } finally {
    watchers.delete(watcher)
    signal.removeEventListener('abort', onAbort)
  }
}

/** Creates a {@link MemoryEtcd}. */
export function memoryEtcd({ clock, quotaBytes = Number.POSITIVE_INFINITY }: MemoryEtcdOptions): MemoryEtcd {
  const watchers = new Set<Watcher>()
  const wakeAll = (): void => {
    for (const watcher of [...watchers]) watcher.wake()
  }
  const store = memoryStore(clock, quotaBytes, wakeAll)

  const connect = (): EtcdClient => {
    let closed = false
    const begin = async (signal: AbortSignal): Promise<void> => {
      // As if it went over a network: nothing happens in the turn of the call.
      await Promise.resolve()
      signal.throwIfAborted()
      if (closed) throw unreachable('client is closed')
      store.tick()
    }
    const watching = { history: store.history, watchers, begin, isClosed: () => closed }
    const close = async (): Promise<void> => {
      closed = true
      wakeAll()
      await Promise.resolve()
    }
    return {
      range: async (request, { signal }) => {
        await begin(signal)
        return store.range(request)
      },
      txn: async (request, { signal }) => {
        await begin(signal)
        return store.txn(request)
      },
      compact: async (revision, { signal }) => {
        await begin(signal)
        store.compact(revision)
      },
      watch: (range, revision, { signal }) => watch(watching, range, revision, signal),
      grantLease: async (ttlMs, { signal }) => {
        await begin(signal)
        return store.grantLease(ttlMs)
      },
      keepLease: async (id, { signal }) => {
        await begin(signal)
        return store.keepLease(id)
      },
      revokeLease: async (id, { signal }) => {
        await begin(signal)
        store.revokeLease(id)
      },
      close,
      [Symbol.asyncDispose]: close,
    }
  }

  return {
    connect,
    tick: store.tick,
    revision: store.history.revision,
    dropWatches: () => {
      for (const watcher of [...watchers]) watcher.drop()
    },
  }
}
