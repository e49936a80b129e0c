// Applies the rules of `append-rules.ts` to each write, and hands it to the commit loop. A check and the queueing of
// its write are one synchronous step, so no other call can come between them.

import {
  type AppendBounds,
  checkAt,
  checkEntries,
  checkInstalled,
  checkState,
  checkTerm,
  checkTruncation,
} from '@leastwise/raftlog/contract/append-rules.ts'
import { copySnapshot, copyState } from '@leastwise/raftlog/contract/own-copies.ts'
import { readAppendOptions, readInstallOptions, type SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import type { Snapshot } from '@leastwise/raftlog/entry.ts'
import type { HardState } from '@leastwise/raftlog/format/hard-state.ts'
import type { Queued } from '../files/commit-loop.ts'
import type { OpenLogParts } from './open-log-parts.ts'

type LogWrites = Pick<Required<SealedLog>, 'append' | 'installSnapshot' | 'saveState' | 'truncate'>

/**
 * Creates the methods that move the end of an open log, or its hard state. Each call is validated against the log as it
 * will be after all queued writes.
 */
export function logWrites({ segments, loop, snapshots, maintain, checkWritable }: OpenLogParts): LogWrites {
  // The terms and the hard state that the log will have when all queued writes are durable.
  const queuedTerms = segments.terms.copy()
  let queuedState = segments.state()
  let installing: Promise<unknown> | null = null

  // Waits until no snapshot is being installed. A write that is queued earlier would get an outdated index.
  const waitForInstallation = async (): Promise<void> => {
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
    queuedTerms.reset({ index, term })
    loop.skipTo(index + 1n)
  }

  /** No write may replace an entry up to one of these indices. */
  const settledIndices = (): Omit<AppendBounds, 'last'> => ({
    snapshot: snapshots.covered(),
    commit: queuedState?.commit ?? 0n,
  })

  const queueEntries = (entries: readonly Uint8Array[], givenTerm?: bigint, at?: bigint, state?: HardState): Queued => {
    const { index: lastIndex, term: lastTerm } = queuedTerms.last()
    if (at !== undefined) checkAt(at, { ...settledIndices(), last: lastIndex })
    const firstIndex = at ?? lastIndex + 1n
    const defaultTerm = lastTerm === 0n ? 1n : lastTerm
    const term = givenTerm ?? defaultTerm
    const previousTerm = at === undefined ? lastTerm : queuedTerms.at(at - 1n)
    checkTerm(term, previousTerm ?? 0n)
    const count = BigInt(entries.length)
    if (state !== undefined) checkState(state, queuedState, firstIndex + count - 1n)

    queuedState = state ?? queuedState
    queuedTerms.put(firstIndex, term, count)
    return loop.append(entries, term, { at, state })
  }

  return {
    append: async (entries, givenOptions) => {
      checkWritable()
      const options = readAppendOptions(givenOptions)
      options.signal?.throwIfAborted()
      checkEntries(entries)
      const { term, at } = options
      const state = copyState(options.state)
      let payloads = entries
      if (installing !== null) {
        // The caller may reuse its buffers during the wait.
        payloads = entries.map((data) => new Uint8Array(data))
        await waitForInstallation()
      }
      const { first, last, durable } = queueEntries(payloads, term, at, state)
      await durable
      return { first, last }
    },
    saveState: async (givenState) => {
      checkWritable()
      const state = copyState(givenState)
      if (installing !== null) await waitForInstallation()
      checkState(state, queuedState, queuedTerms.last().index)
      queuedState = state
      await loop.append([], queuedTerms.last().term, { state }).durable
    },
    truncate: async (from) => {
      checkWritable()
      if (installing !== null) await waitForInstallation()
      checkTruncation(from, settledIndices())
      if (from > queuedTerms.last().index) {
        // An earlier call may have dropped the entries, and may not be durable yet.
        await loop.exclusive(() => Promise.resolve())
        return
      }
      const term = queuedTerms.at(from - 1n) ?? 0n
      queuedTerms.put(from, term, 0n)
      await loop.append([], term, { at: from }).durable
    },
    installSnapshot: async (givenSnapshot, options) => {
      checkWritable()
      const state = copyState(readInstallOptions(options).state)
      const snapshot = copySnapshot(givenSnapshot)
      await maintain(async () => {
        const installation = install(snapshot, state).finally(() => {
          installing = null
        })
        installing = installation.catch(() => undefined)
        await installation
      }).finally(snapshot.wipe)
    },
  }
}
