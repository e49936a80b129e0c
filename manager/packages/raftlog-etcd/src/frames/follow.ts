import { equalBytes, type JoinedSignal, joinSignals } from '@leastwise/base'
import { EtcdLogError } from '@leastwise/external/etcd/errors.ts'
import type { WatchAnswer } from '@leastwise/external/etcd/etcd.ts'
import { watchPatienceMs } from '../etcd/watch-patience.ts'
import type { ChainEnd } from '../head/head-record.ts'
import { rolledBack } from '../log-refusals.ts'
import type { KnownHead, LogView } from '../log-view.ts'
import type { FollowStep } from '../shared-log.ts'
import { loadSnapshot } from '../snapshots/maintenance.ts'
import { readFrames } from './frame-reader.ts'

const PAUSE_MS = 500

/** The settings of one call of `follow`. */
interface Following {
  readonly signal: AbortSignal
  /** Whether the reader tries again after this error. */
  readonly isPassing: (error: unknown) => boolean
}

/**
 * Waits for a head that is newer than one; whatever ends the watch, the head is read again. What this handle learns by a call of its
 * own counts as well: the member with the watch may hang while the others answer.
 */
interface HeadWatch extends AsyncDisposable {
  readonly newerThan: (head: KnownHead) => Promise<KnownHead>
}

/** Waits for a result, or resolves with null when `idle` resolves first. It can then be called again. */
type Patience<T> = (idle: Promise<null>) => Promise<T | null>

/**
 * Returns a function that waits for `work`, which may take days. `Promise.race` on `work` would leak memory, because
 * each race adds a handler that stays until `work` settles.
 */
export function patienceFor<T>(work: Promise<T>): Patience<T> {
  let isOver = false
  let tell = (): void => undefined
  const end = (): void => {
    isOver = true
    tell()
  }
  work.then(end, end)
  return async (idle) => {
    if (!isOver) {
      const over = new Promise<true>((resolve) => {
        tell = () => {
          resolve(true)
        }
      })
      if ((await Promise.race([over, idle])) === null) return null
    }
    return await work
  }
}

function watchHead(view: LogView, following: Following): HeadWatch {
  const { signal, isPassing } = following
  const { etcd, places, clock } = view.parts
  let control = new AbortController()
  let joined: JoinedSignal | null = null
  let changes: AsyncIterator<WatchAnswer> | null = null
  let pending: Patience<IteratorResult<WatchAnswer>> | null = null

  const stop = (): void => {
    control.abort(new EtcdLogError('ETCD_UNREACHABLE', 'watch was given up'))
    control = new AbortController()
    changes = null
    pending = null
  }
  const begin = (revision: bigint): AsyncIterator<WatchAnswer> => {
    joined?.[Symbol.dispose]()
    joined = joinSignals(signal, control.signal)
    return etcd.watch({ key: places.head }, revision, { signal: joined.signal })[Symbol.asyncIterator]()
  }

  /** The newest head that the watch told of, or that is known by now; null if nothing was heard for too long. */
  const told = async (head: KnownHead): Promise<KnownHead | null> => {
    const newer = (): KnownHead | null => (view.head().record.change > head.record.change ? view.head() : null)
    const known = newer()
    if (known !== null) return known
    changes ??= begin(head.seenAt + 1n)
    pending ??= patienceFor(changes.next())
    const waiting = new AbortController()
    let tell = (): void => undefined
    const learned = new Promise<null>((resolve) => {
      tell = () => {
        resolve(null)
      }
    })
    using _listening = view.onHead(() => {
      tell()
    })
    try {
      // The end of the watch ends this wait as well, so it needs no signal but its own.
      const idle = clock.sleep(watchPatienceMs(etcd), { signal: waiting.signal }).then(() => null)
      const enough = Promise.race([idle, learned])
      enough.catch(() => undefined)
      const next = await pending(enough)
      if (next === null) return newer()
      pending = null
      if (next.done === true) throw new EtcdLogError('ETCD_UNREACHABLE', 'watch ended')
      const { events, revision } = next.value
      const event = events.at(-1)
      if (event === undefined || event.modRevision <= head.modRevision) return head
      // Deleted: reading says what that means.
      if (event.kind === 'delete') return null
      const kv = { ...event, createRevision: 0n, version: 0n, lease: 0n }
      const at = revision > event.modRevision ? event.modRevision : revision
      return await view.adopt(kv, at, signal)
    } finally {
      waiting.abort()
    }
  }

  return {
    newerThan: async (head) => {
      let wasCompacted = false
      for (;;) {
        signal.throwIfAborted()
        try {
          const next = (await told(head)) ?? (await view.refresh(signal))
          if (next.modRevision !== head.modRevision) return next
        } catch (error) {
          signal.throwIfAborted()
          if (!isPassing(error)) throw error
          stop()
          // A compaction is no failure of the store. A pause here would delay the commits that wait for this reader.
          const isCompacted = error instanceof EtcdLogError && error.code === 'ETCD_COMPACTED'
          if (!isCompacted || wasCompacted) await clock.sleep(PAUSE_MS, { signal })
          wasCompacted = isCompacted
          const next = await refreshed(view, following)
          if (next !== null && next.modRevision !== head.modRevision) return next
          if (next !== null) head = next
        }
      }
    },
    [Symbol.asyncDispose]: async () => {
      stop()
      joined?.[Symbol.dispose]()
      await Promise.resolve()
    },
  }
}

async function refreshed(view: LogView, { signal, isPassing }: Following): Promise<KnownHead | null> {
  try {
    return await view.refresh(signal)
  } catch (error) {
    if (!isPassing(error)) throw error
    return null
  }
}

/** Refreshes until etcd answers. */
async function present(view: LogView, following: Following): Promise<KnownHead> {
  for (;;) {
    const head = await refreshed(view, following)
    if (head !== null) return head
    await view.parts.clock.sleep(PAUSE_MS, { signal: following.signal })
  }
}

/** Whether a later end of the chain has fewer frames than an earlier one, or another frame in the same place. */
const isForked = (later: ChainEnd, earlier: ChainEnd): boolean =>
  later.frames < earlier.frames || (later.frames === earlier.frames && !equalBytes(later.tag, earlier.tag))

/** Entries from an index on, then what is appended, each once and in order. */
export async function* followLog(
  view: LogView,
  from: bigint | null,
  following: Following,
): AsyncGenerator<FollowStep, void, void> {
  const { signal, isPassing } = following
  let head = await present(view, following)
  let next = from ?? head.record.base.index + 1n
  /** The end of the entries that were given last. */
  let after: ChainEnd | null = null
  await using watch = watchHead(view, following)
  for (;;) {
    try {
      if (after !== null && isForked(head.record.last, after)) throw rolledBack()
      if (next <= head.record.base.index) {
        const snapshot = await loadSnapshot(view, signal)
        if (snapshot === null)
          throw new EtcdLogError(
            'ETCD_ANSWER_INVALID',
            'entries are gone without a snapshot; restore the store from a backup',
          )
        // Entries that the snapshot covers may still be there; they are not given twice.
        yield { kind: 'snapshot', snapshot }
        next = snapshot.index + 1n
      }
      const to = head.record.last.index
      for await (const entries of readFrames(view, head, { from: next, to, after, signal })) {
        const last = entries.at(-1)
        if (last === undefined) continue
        next = last.index + 1n
        yield { kind: 'entries', entries }
      }
      after = head.record.last
      head = await watch.newerThan(head)
    } catch (error) {
      signal.throwIfAborted()
      if (!isPassing(error) && !isGone(error)) throw error
      await view.parts.clock.sleep(PAUSE_MS, { signal })
      const fresh = await present(view, following)
      // A gap that a newer head does not explain will not close by itself.
      if (isGone(error) && fresh.modRevision === head.modRevision && next > fresh.record.base.index) throw error
      head = fresh
    }
  }
}

/** What a compaction or a rotation by another manager looks like from the middle of a read. */
const isGone = (error: unknown): boolean =>
  typeof error === 'object' &&
  error !== null &&
  'code' in error &&
  (error.code === 'LOG_GAP' || error.code === 'RECORD_UNKNOWN_KEY')
