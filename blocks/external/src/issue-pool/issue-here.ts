// Issues the certificates of a pool on the main thread, if the pool has no worker threads.
//
// A share is a range of the requests of one call, here always a single request. `settle` delivers its result.

import { setImmediate as turn } from 'node:timers/promises'
import type { Authority } from '@leastwise/identity/issuing/authority.ts'
import { type BatchRequest, type BatchResult, type Share, serialsOf, settle } from './batch.ts'
import { issueRequest } from './issue-chunk.ts'
import { errorOf } from './issue-message.ts'
import type { IssueQueue } from './issue-queue.ts'

// The most requests in one turn of the event loop. Consecutive requests find their code in the processor's caches.
// Their results are delivered together, which wakes the waiting callers only once. A larger number would delay other
// work on this thread. It would also leave the thread idle while the callers send their next requests.
const MOST_IN_TURN = 8
// Limits the time of a turn, so that a slow or remote key does not delay other work.
const TURN_MS = 2

async function resultOf(authority: Authority, request: BatchRequest, share: Share): Promise<BatchResult> {
  try {
    return { certificate: await issueRequest(authority, request, serialsOf(share), share.batch.now) }
  } catch (error) {
    return { error: errorOf(error) }
  }
}

/**
 * Issues certificates on the current thread until the queue is empty. It processes a few requests in each turn of the
 * event loop, and delivers their results together.
 */
export async function issueHere(authority: Authority, queue: IssueQueue): Promise<void> {
  for (;;) {
    const turnEndsAt = performance.now() + TURN_MS
    const settled: (readonly [Share, BatchResult])[] = []
    do {
      const [share] = queue.take(1)
      const request = share?.batch.requests[share.from]
      if (share === undefined || request === undefined) break
      // A signer of the application runs in the async context of the call that has asked for this certificate.
      const result = await share.batch.caller.runInAsyncScope(resultOf, null, authority, request, share)
      settled.push([share, result])
    } while (settled.length < MOST_IN_TURN && performance.now() < turnEndsAt)
    for (const [share, result] of settled) settle(share, [result])
    if (queue.size === 0) return
    // Yields to the event loop, so that other work can run.
    await turn()
  }
}
