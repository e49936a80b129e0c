// The queue of the calls to the stored secrets. It starts them in their order, and lets several run at the same time.
//
// The storage has two kinds of writes. A commit appends events. A rewrite replaces all records, and so erases removed
// values. The storage keeps the order among commits and among rewrites, but not between the two kinds. So a write
// starts only after all writes of the other kind have ended.
//
// A read starts as soon as the calls before it have started. It does not wait for their end, because a rewrite may take
// many attempts.

import type { Block, BlockState } from '@leastwise/base/node'
import type { SecretsState, StoredEvent } from './secrets-state.ts'

export type StoredSecrets = BlockState<SecretsState, StoredEvent>

/** Returns the events of a change for the newest state, or throws to refuse the change. */
export type Decide = Parameters<StoredSecrets['commit']>[0]

export type WriteKind = 'commit' | 'rewrite'

/** Starts a change. It gets the kind of write that the queue has chosen, which may differ from the requested one. */
type StartChange = (chosenKind: WriteKind) => void

/** The place of a change in the queue. */
interface Place {
  /** Lets the queue call `start` when the turn of this change has come. Until then, all later calls wait. */
  readonly markReady: (start: StartChange) => void
}

export interface CallQueue {
  /** Calls `start` when all earlier calls have started. */
  readonly addRead: (start: () => void) => void
  /** Takes the next place for a change, which need not be ready yet. */
  readonly reserveChange: (requestedKind: WriteKind) => Place
  /** Stores a change. Call it only from that change's `start`, with the chosen kind. */
  readonly write: (change: { readonly chosenKind: WriteKind; readonly decide: Decide }) => Promise<unknown>
}

interface WaitingRead {
  readonly kind: 'read'
  readonly start: () => void
}

interface WaitingChange {
  readonly kind: WriteKind
  /** Null until the change is ready. */
  start: StartChange | null
}

interface QueueState {
  readonly block: Pick<Block, 'isOpen'>
  readonly waitingCalls: (WaitingRead | WaitingChange)[]
  /** How many of the waiting calls have requested a rewrite. */
  waitingRewrites: number
  /** How many writes of each kind are running. At most one of the two numbers is above 0. */
  readonly runningWrites: Record<WriteKind, number>
}

/** A rewrite can store any change. So in two cases, a change that has requested a commit gets a rewrite. */
function chooseWriteKind({ block, waitingRewrites, runningWrites }: QueueState, requestedKind: WriteKind): WriteKind {
  // As a commit, this change would separate two rewrites. As a rewrite, it can share one write with the later one.
  const isBetweenRewrites = runningWrites.rewrite > 0 && waitingRewrites > 0
  if (isBetweenRewrites) return 'rewrite'
  // A closing block refuses commits, but must still store the changes that it has accepted.
  if (!block.isOpen()) return 'rewrite'
  return requestedKind
}

/** Removes the first call from the queue, and returns the function that starts it. Returns null if no call can start. */
function takeFirstCall(queue: QueueState): (() => void) | null {
  const { waitingCalls, runningWrites } = queue
  const [call] = waitingCalls
  if (call === undefined) return null
  if (call.kind === 'read') {
    waitingCalls.shift()
    return call.start
  }
  if (call.start === null) return null

  const chosenKind = chooseWriteKind(queue, call.kind)
  const otherKind = chosenKind === 'commit' ? 'rewrite' : 'commit'
  if (runningWrites[otherKind] > 0) return null

  if (call.kind === 'rewrite') queue.waitingRewrites -= 1
  waitingCalls.shift()
  // A wrapper in place of `bind` would push the application's line out of the ten frames of a stack trace.
  return call.start.bind(null, chosenKind)
}

function startReadyCalls(queue: QueueState): void {
  for (let start = takeFirstCall(queue); start !== null; start = takeFirstCall(queue)) start()
}

export function createCallQueue(block: Pick<Block, 'isOpen'>, stored: StoredSecrets): CallQueue {
  const queue: QueueState = { block, waitingCalls: [], waitingRewrites: 0, runningWrites: { commit: 0, rewrite: 0 } }
  return {
    addRead: (start) => {
      queue.waitingCalls.push({ kind: 'read', start })
      startReadyCalls(queue)
    },
    reserveChange: (requestedKind) => {
      const change: WaitingChange = { kind: requestedKind, start: null }
      queue.waitingCalls.push(change)
      if (requestedKind === 'rewrite') queue.waitingRewrites += 1
      return {
        markReady: (start) => {
          change.start = start
          startReadyCalls(queue)
        },
      }
    },
    write: async ({ chosenKind, decide }) => {
      queue.runningWrites[chosenKind] += 1
      try {
        return await stored[chosenKind](decide)
      } finally {
        queue.runningWrites[chosenKind] -= 1
        startReadyCalls(queue)
      }
    },
  }
}
