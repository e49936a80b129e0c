// The main thread's side of one worker thread of an issue pool. It sends chunks of requests, and receives their
// results.
//
// A share is a range of the requests of one call, and a chunk is the shares in one message.

import { Worker } from 'node:worker_threads'
import { requireHere } from '../require-here.ts'
import { type BatchResult, type Share, settle } from './batch.ts'
import { chunkOf, resultsOf } from './issue-chunk.ts'
import { errorOf, type IssueAnswer, type ThreadAuthority } from './issue-message.ts'

/** A worker thread that issues certificates. */
export interface IssueThread {
  /** The number of chunks that the thread has not answered yet, at most {@link CHUNKS_IN_HAND}. */
  readonly inHand: number
  readonly issue: (shares: readonly Share[]) => void
  /** Stops the thread, and returns the requests that it has not finished. */
  readonly close: () => Promise<readonly Share[]>
}

export interface IssueThreadOptions {
  readonly authority: ThreadAuthority
  /** Called when the thread can take another chunk. */
  readonly onRoom: () => void
  /** Called if the thread exits unexpectedly, with the requests that it has not finished. */
  readonly onEnd: (unfinished: readonly Share[]) => void
}

/** The number of chunks that a worker thread holds at once: one in progress, and one waiting. */
export const CHUNKS_IN_HAND = 2

/** The field `imports` of the nearest manifest names the program of the thread. */
const entry = (): string => requireHere().resolve('#issue-worker')

const refuseAll = ({ from, to }: Share, error: Error): readonly BatchResult[] =>
  new Array<BatchResult>(to - from).fill({ error })

export function startIssueThread({ authority, onRoom, onEnd }: IssueThreadOptions): IssueThread {
  const worker = new Worker(entry(), { workerData: authority, name: 'leastwise issuer' })
  const inHand = new Map<number, readonly Share[]>()
  let nextId = 0
  let closing = false
  const unfinished = (): readonly Share[] => {
    const shares = [...inHand.values()].flat()
    inHand.clear()
    return shares
  }
  // A thread without work must not keep the process alive.
  worker.unref()
  worker.on('message', ({ id, ...outcomes }: IssueAnswer) => {
    const shares = inHand.get(id) ?? []
    inHand.delete(id)
    if (inHand.size === 0) worker.unref()
    // The worker gets new work first, so that it does not wait for this thread.
    onRoom()
    // The results come in the order of the requests, so each share takes the next ones.
    const results = [...resultsOf(outcomes)]
    let start = 0
    for (const share of shares) {
      const end = start + share.to - share.from
      settle(share, results.slice(start, end))
      start = end
    }
  })
  // The event `exit` follows an error, and is handled below.
  worker.on('error', () => undefined)
  worker.on('exit', () => {
    if (!closing) onEnd(unfinished())
  })
  return {
    get inHand() {
      return inHand.size
    },
    issue: (shares) => {
      try {
        worker.postMessage(chunkOf(nextId, shares))
      } catch (error) {
        // A grant or a request contains a value of a wrong type, which cannot be posted to another thread.
        for (const share of shares) settle(share, refuseAll(share, errorOf(error)))
        return
      }
      inHand.set(nextId, shares)
      nextId += 1
      worker.ref()
    },
    close: async () => {
      closing = true
      await worker.terminate()
      return unfinished()
    },
  }
}
