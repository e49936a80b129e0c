// Implements `createIssuePool`, which spreads the signing of many certificates over worker threads.
//
// A batch is the requests of one call, and a share is a range of them. A chunk is the shares that a thread gets in one
// message. A thread's `inHand` counts the chunks that it has not answered. It has room below `CHUNKS_IN_HAND`.
//
// A key in an HSM or another service cannot be passed to a thread. `keyOfSigner` then returns null, and no thread
// starts.

import type { KeyObject } from 'node:crypto'
import { optional, RANDOM, type Rules, readPureOptions } from '@leastwise/base'
import { ANY_NUMBER } from '@leastwise/identity/certificate/option-rules.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { Authority } from '@leastwise/identity/issuing/authority.ts'
import { keyOfSigner } from '@leastwise/identity/node/signer.ts'
import type { RandomSource } from '@leastwise/identity/ports.ts'
import { readSigningOptions } from '../ca/signing-authority.ts'
import { type BatchRequest, type BatchResult, beginBatch, type Share } from './batch.ts'
import { issueHere } from './issue-here.ts'
import type { ThreadAuthority } from './issue-message.ts'
import { createIssueQueue } from './issue-queue.ts'
import { CHUNKS_IN_HAND, type IssueThread, startIssueThread } from './issue-thread.ts'

/** Options of {@link createIssuePool}. */
export interface IssuePoolOptions {
  /**
   * The number of worker threads, from 0 to 64. With 0, or if the CA's key is not in this process, the calling thread
   * issues the certificates.
   */
  readonly workers: number
  readonly random: RandomSource
  /** The maximum number of requests that are waiting or in progress. The default is 16,384. */
  readonly maxQueued?: number
}

const POOL_OPTIONS: Rules<IssuePoolOptions> = {
  workers: ANY_NUMBER,
  random: RANDOM,
  maxQueued: optional(ANY_NUMBER),
}

/** Issues certificates on several cores. */
export interface IssuePool extends AsyncDisposable {
  /** The number of running worker threads. With 0, the calling thread issues the certificates. */
  readonly workers: number
  /** The number of requests that are waiting or in progress. */
  readonly queued: number
  /**
   * Issues one certificate for each request. All calls in the same turn of the event loop are processed together. So a
   * server can call it with single requests, and need not collect batches itself.
   *
   * @param options - `now` is the current time in epoch milliseconds. If the signal aborts, requests that have not
   *   started are dropped.
   * @returns A result for each request, in the order of the requests.
   * @throws {@link IdentityError} `ISSUER_BUSY` if the queue has no room for the batch. No certificate is issued in
   *   that case.
   * @throws The signal's reason.
   */
  readonly issue: (
    requests: readonly BatchRequest[],
    options: { readonly now: number; readonly signal: AbortSignal },
  ) => Promise<readonly BatchResult[]>
  /** Stops the worker threads. The calling thread issues the requests that are still queued. */
  readonly close: () => Promise<void>
}

/** The maximum number of worker threads of an issue pool. More threads bring no gain on current machines. */
export const MAX_ISSUE_WORKERS = 64
/**
 * The default limit of waiting requests in an issue pool. One core issues a few thousand certificates a second, so a
 * full queue takes a few seconds.
 */
export const DEFAULT_MAX_QUEUED = 16_384

// Smaller chunks need more messages, each of which briefly takes a core from a worker. Larger chunks waste more work
// after a cancellation.
const LARGEST_CHUNK = 128
// With a larger minimum, the last thread works alone for longer at the end of a batch.
const SMALLEST_CHUNK = 4

/** Returns a quarter of a thread's part of the queue. So chunks shrink with it, and all threads finish together. */
function chunkSize(waitingRequests: number, threadCount: number): number {
  const quarter = Math.ceil(waitingRequests / (threadCount * 4))
  return Math.min(LARGEST_CHUNK, Math.max(SMALLEST_CHUNK, quarter))
}

/** Returns undefined if no thread has room. */
function leastBusyOf(threads: ReadonlySet<IssueThread>): IssueThread | undefined {
  let found: IssueThread | undefined
  for (const thread of threads) if (thread.inHand < (found?.inHand ?? CHUNKS_IN_HAND)) found = thread
  return found
}

const threadAuthorityOf = (authority: Authority, key: KeyObject): ThreadAuthority => ({
  key,
  certificate: authority.certificate.der,
  intermediates: authority.intermediates.map(({ der }) => der),
})

/** The worker threads of a pool, and the queue from which they get their requests. */
interface Dispatcher {
  readonly threadCount: () => number
  /** Queues requests. Their batch gets the results. */
  readonly add: (share: Share) => void
  /** Stops the threads, and queues their unfinished requests again. */
  readonly close: () => Promise<void>
}

function createDispatcher(authority: Authority, workers: number): Dispatcher {
  const key = keyOfSigner(authority.signer)
  const threads = new Set<IssueThread>()
  const queue = createIssueQueue()
  let issuingOnThisThread: Promise<void> | null = null
  let isDispatchPlanned = false

  /** Hands the waiting requests to the threads that have room. Without any thread, this thread issues them. */
  const dispatch = (): void => {
    if (threads.size === 0 && queue.size > 0) {
      issuingOnThisThread ??= issueHere(authority, queue).finally(() => {
        issuingOnThisThread = null
        dispatch()
      })
    }
    for (let thread = leastBusyOf(threads); thread !== undefined && queue.size > 0; thread = leastBusyOf(threads)) {
      const shares = queue.take(chunkSize(queue.size, threads.size))
      if (shares.length > 0) thread.issue(shares)
    }
  }
  // All requests from one turn of the event loop are issued together.
  const dispatchNextTurn = (): void => {
    if (isDispatchPlanned) return
    isDispatchPlanned = true
    setImmediate(() => {
      isDispatchPlanned = false
      dispatch()
    })
  }
  const takeBack = (shares: readonly Share[]): void => {
    queue.putBack(shares)
    dispatch()
  }

  if (key !== null) {
    const threadAuthority = threadAuthorityOf(authority, key)
    for (let index = 0; index < workers; index += 1) {
      const thread: IssueThread = startIssueThread({
        authority: threadAuthority,
        onRoom: dispatch,
        onEnd: (unfinished) => {
          threads.delete(thread)
          takeBack(unfinished)
        },
      })
      threads.add(thread)
    }
  }

  return {
    threadCount: () => threads.size,
    add: (share) => {
      queue.add(share)
      dispatchNextTurn()
    },
    close: async () => {
      const closingThreads = [...threads]
      threads.clear()
      const unfinished = await Promise.all(closingThreads.map(async (thread) => await thread.close()))
      takeBack(unfinished.flat())
    },
  }
}

/**
 * Creates a pool of worker threads that issue certificates from `authority`. Each thread uses the same key, which never
 * leaves the process, and calls {@link issueCertificate}. A thread that dies is not replaced, and the other threads
 * take over its requests.
 *
 * @throws RangeError if a number is out of range.
 */
export function createIssuePool(authority: Authority, options: IssuePoolOptions): IssuePool {
  const checked = readPureOptions('createIssuePool', options, POOL_OPTIONS)
  const { workers, random, maxQueued = DEFAULT_MAX_QUEUED } = checked
  if (!Number.isInteger(workers) || workers < 0 || workers > MAX_ISSUE_WORKERS)
    throw new RangeError(`workers must be a whole number from 0 to ${MAX_ISSUE_WORKERS}`)
  if (!Number.isInteger(maxQueued) || maxQueued < 1) throw new RangeError('maxQueued must be a whole number above 0')

  const dispatcher = createDispatcher(authority, workers)
  let queued = 0
  return {
    get workers() {
      return dispatcher.threadCount()
    },
    get queued() {
      return queued
    },
    issue: async (requests, signing) => {
      const { now, signal } = readSigningOptions('pool.issue', signing)
      signal.throwIfAborted()
      const count = requests.length
      if (queued + count > maxQueued) {
        throw new IdentityError(
          'ISSUER_BUSY',
          `the queue of the issuer has room for ${maxQueued - queued} requests; send fewer at a time, or later`,
          { retryable: true },
        )
      }
      if (count === 0) return []
      const batch = beginBatch(requests, random)
      queued += count
      try {
        await new Promise<void>((done) => {
          dispatcher.add({ batch: { ...batch, now, signal, done }, from: 0, to: count })
        })
        signal.throwIfAborted()
        return batch.results
      } finally {
        queued -= count
      }
    },
    close: dispatcher.close,
    [Symbol.asyncDispose]: dispatcher.close,
  }
}
