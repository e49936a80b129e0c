// Decides when a worker asks for all its tasks and values (a complete set), and when only for the changes. Only a
// complete set removes what a dishonest server has sent. A poll has two fields for this:
//
// - `after` decides when the server answers. It repeats the `tag` of the last response, which names a version of the
//   tasks, values and evictions. The server waits for another version. An empty `after` gets a set at once.
// - `cursor` decides what a set has: the changes since the set that it names. An empty `cursor` gets a complete set.
//
// A response also has a list of evictions. Beside `tag`, it may offer `held`, which is the tag plus a mark from which
// the server can continue that list. The worker repeats one of the two as `after`, and so chooses its next list:
//
// - `tag` gets the whole list.
// - `held` can get only the later entries. The worker sends it only if it has accepted the list.

import { type Clock, readMonotonic } from '@leastwise/base'
import type { Answer } from '@leastwise/secrets/wire/answer.ts'

/** A huge tag from one server would make all others refuse each request. */
const MAX_TAG_LENGTH = 256
// Limit: time for which a worker takes only the changes of its tasks.
// Beyond it: after the next change, it fetches all its tasks and values. That removes a task that a server has forged.
const MAX_INCREMENTS_MS = 3_600_000

export interface PollPosition {
  /** Returns the fields of the next poll. `heldCursor` is the cursor of the tasks that the worker holds. */
  readonly beginPoll: (heldCursor: string) => { readonly after: string; readonly cursor: string }
  /** Whether a server that this worker has called was evicted since `beginPoll`. */
  readonly hasLostServer: () => boolean
  readonly noteAppliedSet: (type: 'complete' | 'incremental') => void
  /** Call it if a response could not be decoded or applied. A lost response needs no call. */
  readonly noteInvalidAnswer: () => void
  /**
   * Takes the tags of a response, and returns whether they have changed.
   *
   * @param continuesList - Whether the next list of evictions may continue the list of this response.
   */
  readonly advance: (answer: Answer, continuesList: boolean) => boolean
}

/** @param countEvictedServers - Without it, the worker cannot notice a server's eviction, so each set is complete. */
export function createPollPosition(clock: Clock, countEvictedServers: (() => number) | undefined): PollPosition {
  // The `tag` or `held` that the next poll repeats.
  let after = ''
  // The last plain `tag`. It shows whether a response has news, and replaces `held` if the whole list is needed.
  let lastTag = ''
  // The count at the last `beginPoll`.
  let evictedServerCount = 0
  let needsCompleteSet = true
  let lastCompleteSetAt = 0
  let lastSetAt = 0

  const hasLostServer = (): boolean => (countEvictedServers?.() ?? 0) > evictedServerCount
  return {
    hasLostServer,
    beginPoll: (heldCursor) => {
      // The age counts up to the last set, and not up to now. So a worker that gets no changes fetches nothing again.
      // The difference can be negative, because a clock without a monotonic time may be set back.
      const isCompleteSetOld = Math.abs(lastSetAt - lastCompleteSetAt) >= MAX_INCREMENTS_MS
      // An evicted server may have sent forged tasks with the true tag. An honest server would then see no reason to
      // answer, so the worker forgets its tag.
      if (hasLostServer() || isCompleteSetOld) {
        after = ''
        lastTag = ''
      }
      evictedServerCount = countEvictedServers?.() ?? 0
      if (after.length > MAX_TAG_LENGTH) after = ''
      // A worker without a tag has just started, or has dropped the tag above. In both cases it starts afresh.
      if (after === '' || countEvictedServers === undefined) needsCompleteSet = true
      return { after, cursor: needsCompleteSet ? '' : heldCursor }
    },
    noteAppliedSet: (type) => {
      lastSetAt = readMonotonic(clock)
      if (type !== 'complete') return
      lastCompleteSetAt = lastSetAt
      needsCompleteSet = false
    },
    noteInvalidAnswer: () => {
      needsCompleteSet = true
    },
    advance: ({ tag, held }, continuesList) => {
      const hasChanged = tag !== null && tag !== lastTag
      // A CA that does not know the node sends no tag. The worker then keeps its last tag.
      lastTag = tag ?? lastTag
      // The plain tag asks for the whole list. If the list may continue and no tag has come, `after` stays as it is.
      if (!continuesList) after = lastTag
      else if (tag !== null) after = held ?? tag
      return hasChanged
    },
  }
}
