import {
  checkAt,
  checkEntries,
  checkInstalled,
  checkState,
  checkTerm,
  checkTruncation,
} from '../contract/append-rules.ts'
import type { SealedLog } from '../contract/sealed-log.ts'
import type { Snapshot } from '../entry.ts'
import type { Queued } from '../files/commit-loop.ts'
import type { HardState } from '../format/hard-state.ts'
import type { OpenLogParts } from './open-log-parts.ts'
import { copySnapshot, copyState } from './own-copies.ts'

/**
 * Creates the methods that move the end of an open log, or its hard state. Each call is validated against the log as it
 * will be after all queued writes.
 */
export function logWrites({
  segments,
  loop,
  snapshots,
  maintain,
  checkWritable,
}: OpenLogParts): Pick<Required<SealedLog>, 'append' | 'installSnapshot' | 'saveState' | 'truncate'> {
  // The terms and the hard state that the log will have when all queued writes are durable.
  const queued = segments.terms.copy()
  let queuedState = segments.state()
  let installing: Promise<unknown> | null = null

  // Waits until no snapshot is being installed. A write that is queued earlier would get an outdated index.
  const installed = async (): Promise<void> => {
    while (installing !== null) await installing
    checkWritable()
  }

  const install = async (snapshot: Snapshot, state: HardState | undefined): Promise<void> => {
    checkInstalled(snapshot, snapshots.at()?.index ?? 0n, queuedState?.commit ?? 0n)
    if (state !== undefined) checkState(state, queuedState, snapshot.index)
    queuedState = state ?? queuedState
    const { index, term } = snapshot
    await loop.exclusive(() => snapshots.replaceLog(snapshot, queuedState))
    snapshots.cover(index)
    queued.reset({ index, term })
    loop.skipTo(index + 1n)
  }

  const add = (entries: readonly Uint8Array[], term?: bigint, at?: bigint, state?: HardState): Queued => {
    const { index: last, term: lastTerm } = queued.last()
    const first = at ?? last + 1n
    if (at !== undefined) checkAt(at, { snapshot: snapshots.covered(), commit: queuedState?.commit ?? 0n, last })
    const chosen = term ?? (lastTerm === 0n ? 1n : lastTerm)
    checkTerm(chosen, at === undefined ? lastTerm : (queued.at(at - 1n) ?? 0n))
    const count = BigInt(entries.length)
    if (state !== undefined) checkState(state, queuedState, first + count - 1n)
    queuedState = state ?? queuedState
    queued.put(first, chosen, count)
    return loop.append(entries, chosen, { at, state })
  }

  return {
    append: async (entries, options = {}) => {
      checkWritable()
      options.signal?.throwIfAborted()
      checkEntries(entries)
      const { term, at } = options
      const state = copyState(options.state)
      let own = entries
      if (installing !== null) {
        own = entries.map((data) => new Uint8Array(data))
        await installed()
      }
      const { first, last, durable } = add(own, term, at, state)
      await durable
      return { first, last }
    },
    saveState: async (given) => {
      checkWritable()
      const state = copyState(given)
      if (installing !== null) await installed()
      checkState(state, queuedState, queued.last().index)
      queuedState = state
      await loop.append([], queued.last().term, { state }).durable
    },
    truncate: async (from) => {
      checkWritable()
      if (installing !== null) await installed()
      checkTruncation(from, { snapshot: snapshots.covered(), commit: queuedState?.commit ?? 0n })
      if (from > queued.last().index) {
        // An earlier call may have dropped the entries, and may not be durable yet.
        await loop.exclusive(() => Promise.resolve())
        return
      }
      const term = queued.at(from - 1n) ?? 0n
      queued.put(from, term, 0n)
      await loop.append([], term, { at: from }).durable
    },
    installSnapshot: async (given, options = {}) => {
      checkWritable()
      const state = copyState(options.state)
      const snapshot = copySnapshot(given)
      await maintain(async () => {
        const running = install(snapshot, state).finally(() => {
          installing = null
        })
        installing = running.catch(() => undefined)
        await running
      }).finally(snapshot.wipe)
    },
  }
}
