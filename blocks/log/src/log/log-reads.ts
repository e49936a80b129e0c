import { checkFrom, checkIndex, toLastIndex } from '@leastwise/raftlog/contract/append-rules.ts'
import { flatten } from '@leastwise/raftlog/contract/flatten.ts'
import { type EntryRange, readEntryRange, type SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import type { Entry, Position } from '@leastwise/raftlog/entry.ts'
import type { Segments } from '../files/segments.ts'

/**
 * Creates the methods that read the entries of an open log.
 *
 * @param check - Throws if the log is closed.
 */
export function logReads(
  segments: Segments,
  snapshotAt: () => Position | null,
  check: () => void,
): Pick<SealedLog, 'batches' | 'entries' | 'entry' | 'termAt'> {
  const read = (range?: EntryRange): AsyncGenerator<readonly Entry[], void, void> => {
    check()
    const { from, to, signal } = readEntryRange(range)
    const first = segments.firstIndex()
    const last = segments.last().index
    if (from !== undefined) checkFrom(from, first)
    const asked = to === undefined ? last : toLastIndex(to)
    const until = asked < last ? asked : last
    return segments.read({ from: from ?? first, to: until, signal })
  }

  const reads: ReturnType<typeof logReads> = {
    batches: read,
    entries: (range) => flatten(read(range)),
    entry: async (index) => {
      checkIndex(index)
      for await (const entry of flatten(read({ from: index, to: index }))) return entry
      return null
    },
    termAt: async (index) => {
      checkIndex(index)
      check()
      if (index > segments.last().index) return null
      const snapshot = snapshotAt()
      if (index === snapshot?.index) return snapshot.term
      const first = segments.firstIndex()
      checkFrom(index, first - 1n)
      const knownTerm = segments.terms.at(index)
      if (knownTerm !== null) return knownTerm
      const before = segments.list().find(({ header }) => header.index === first)
      if (index === first - 1n && before !== undefined) return before.header.term
      return (await reads.entry(index))?.term ?? null
    },
  }
  return reads
}
