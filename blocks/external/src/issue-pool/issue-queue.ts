// The queue of the requests that wait for a thread of an issue pool.
//
// A batch is the requests of one call. A share is a range of them, from the index `from` up to but not including `to`.
// To settle a share is to mark its requests as done. With `null`, they get no results.

import { type Share, settle } from './batch.ts'

/** The requests, of any number of batches, that are not being processed yet. */
export interface IssueQueue {
  /** The number of waiting requests. */
  readonly size: number
  readonly add: (share: Share) => void
  /** Puts requests back at the front of the queue, after their worker thread has stopped without finishing them. */
  readonly putBack: (shares: readonly Share[]) => void
  /**
   * Removes and returns up to `most` requests from the front of the queue. Requests of aborted batches are settled and
   * skipped.
   */
  readonly take: (most: number) => readonly Share[]
}

const lengthOf = ({ from, to }: Share): number => to - from

export function createIssueQueue(): IssueQueue {
  const waiting: Share[] = []
  let size = 0
  return {
    get size() {
      return size
    },
    add: (share) => {
      waiting.push(share)
      size += lengthOf(share)
    },
    putBack: (shares) => {
      waiting.unshift(...shares)
      for (const share of shares) size += lengthOf(share)
    },
    take: (most) => {
      const taken: Share[] = []
      let room = most
      for (let share = waiting[0]; share !== undefined && room > 0; share = waiting[0]) {
        const { batch, from, to } = share
        const aborted = batch.signal.aborted
        // An aborted share leaves as a whole. Any other is split if it does not fit, and its rest stays in front.
        const end = aborted ? to : Math.min(to, from + room)
        if (end === to) waiting.shift()
        else waiting[0] = { batch, from: end, to }
        size -= end - from
        if (aborted) settle(share, null)
        else {
          taken.push({ batch, from, to: end })
          room -= end - from
        }
      }
      return taken
    },
  }
}
