// Raft compares the terms of entries at each append. This table gives the log those terms without a read of its files.

import type { Position } from '@leastwise/raftlog/entry.ts'

/** Maps indices to terms. It stores only the indices at which the term changes, so it is small even for a long log. */
export interface TermRuns {
  /** Returns the term at an index, or null if the index is before the base or after the last entry. */
  readonly at: (index: bigint) => bigint | null
  readonly last: () => Position
  /** Records `count` entries of one term from `index` on. They replace all entries at or after `index`. */
  readonly put: (index: bigint, term: bigint, count: bigint) => void
  /** Removes all entries. The next entry follows the position `base`. */
  readonly reset: (base: Position) => void
  readonly copy: () => TermRuns
}

/** Creates a {@link TermRuns}. `base` is the position just before its first entry. */
export function termRuns(
  base: Position,
  last: bigint = base.index,
  initialRuns: readonly Position[] = [base],
): TermRuns {
  /** The first position of each run of entries with one term, in ascending order. */
  let runs = [...initialRuns]
  let lastIndex = last
  return {
    at: (index) => {
      if (index > lastIndex) return null
      return runs.findLast((run) => run.index <= index)?.term ?? null
    },
    last: () => ({ index: lastIndex, term: runs.at(-1)?.term ?? 0n }),
    put: (index, term, count) => {
      // An append after the last entry replaces no run, so the filter can be skipped.
      if (index <= lastIndex) runs = runs.filter((run) => run.index < index)
      if (runs.at(-1)?.term !== term) runs.push({ index, term })
      lastIndex = index + count - 1n
    },
    reset: (nextBase) => {
      runs = [nextBase]
      lastIndex = nextBase.index
    },
    copy: () => termRuns(base, lastIndex, runs),
  }
}
