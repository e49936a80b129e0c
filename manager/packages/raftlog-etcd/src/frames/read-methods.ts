import { joinSignals } from '@leastwise/base'
import type { EntryRange } from '@leastwise/raftlog/contract/sealed-log.ts'
import type { Entry } from '@leastwise/raftlog/entry.ts'
import type { HandleParts } from '../handle-parts.ts'
import { isPassing, isRefusal } from '../log-refusals.ts'
import type { FollowOptions, FollowStep, SharedLog } from '../shared-log.ts'
import { checkFrom, checkIndex } from '../shared-rules.ts'
import { followLog } from './follow.ts'
import { readFrames } from './frame-reader.ts'

/** Creates the methods that read and follow the entries of an open log. */
export function readMethods({
  view,
  closing,
  check,
}: HandleParts): Pick<SharedLog, 'batches' | 'entries' | 'entry' | 'follow' | 'termAt'> {
  async function* batches(range: EntryRange, from: bigint): AsyncGenerator<readonly Entry[], void, void> {
    using joined = joinSignals(closing, range.signal)
    const { signal } = joined
    const head = await view.refresh(signal)
    const { last } = head.record
    const to = range.to !== undefined && range.to < last.index ? range.to : last.index
    yield* readFrames(view, head, { from, to, signal })
  }
  const read = (range: EntryRange = {}): AsyncGenerator<readonly Entry[], void, void> => {
    check()
    const first = view.head().record.base.index + 1n
    if (range.from !== undefined) checkFrom(range.from, first)
    return batches(range, range.from ?? first)
  }
  async function* single(
    range: EntryRange | undefined,
    source: AsyncGenerator<readonly Entry[], void, void>,
  ): AsyncGenerator<Entry, void, void> {
    for await (const batch of source) {
      for (const entry of batch) {
        range?.signal?.throwIfAborted()
        yield entry
      }
    }
  }
  const entryAt = async (index: bigint): Promise<Entry | null> => {
    for await (const batch of read({ from: index, to: index })) for (const entry of batch) return entry
    return null
  }

  async function* following({
    from,
    signal,
    retryRefusals = false,
  }: FollowOptions): AsyncGenerator<FollowStep, void, void> {
    using joined = joinSignals(closing, signal)
    yield* followLog(view, from ?? null, {
      signal: joined.signal,
      isPassing: (error) => isPassing(error) || (retryRefusals && isRefusal(error)),
    })
  }

  return {
    batches: (range) => read(range),
    entries: (range) => single(range, read(range)),
    entry: async (index) => {
      checkIndex(index)
      return await entryAt(index)
    },
    termAt: async (index) => {
      checkIndex(index)
      check()
      const { last, base, snapshot } = (await view.refresh(closing)).record
      if (index > last.index) return null
      if (index === snapshot?.index) return snapshot.term
      if (index === base.index) return base.term
      checkFrom(index, base.index + 1n)
      return (await entryAt(index))?.term ?? null
    },
    follow: (options) => {
      check()
      if (options.from !== undefined) checkIndex(options.from)
      return following(options)
    },
  }
}
