// Keeps the renewal of a node apart from the requests that the CA compares with the node's last certificate: those for
// a host or a service, and the confirmation of a root. A request that overlaps the renewal shows the previous
// certificate. After the leak of a root, the CA must refuse that as the sign of a copied disk.

import { awaitUnlessAborted } from '@leastwise/base'
import { waitAtMost } from '@leastwise/base/node/clock.ts'

export interface RequestTurns {
  /** Runs an attempt to renew after the running requests. New requests wait for it. */
  readonly renew: <Result>(attempt: () => Promise<Result>) => Promise<Result>
  /** Sends a request while no renewal runs. Such requests do not wait for each other. */
  readonly send: <Result>(request: () => Promise<Result>, signal: AbortSignal) => Promise<Result>
}

/** Neither side waits longer than this for the other, so that one that hangs lets no certificate expire. */
const LONGEST_TURN_MS = 15_000

export function createRequestTurns(): RequestTurns {
  const runningRequests = new Set<Promise<unknown>>()
  let renewalTurn: Promise<void> | undefined

  return {
    renew: async (attempt) => {
      const requestsEnded = waitAtMost(Promise.allSettled(runningRequests), LONGEST_TURN_MS)
      const attemptEnded = Promise.withResolvers<void>()
      renewalTurn = requestsEnded.then(async () => await waitAtMost(attemptEnded.promise, LONGEST_TURN_MS))
      try {
        await requestsEnded
        return await attempt()
      } finally {
        renewalTurn = undefined
        attemptEnded.resolve()
      }
    },
    send: async (request, signal) => {
      // The next attempt may have begun when the wait for one ends.
      let awaitedTurn: Promise<void> | undefined
      while (renewalTurn !== undefined && renewalTurn !== awaitedTurn) {
        awaitedTurn = renewalTurn
        await awaitUnlessAborted(awaitedTurn, signal)
      }
      const response = awaitUnlessAborted(request(), signal)
      runningRequests.add(response)
      try {
        return await response
      } finally {
        runningRequests.delete(response)
      }
    },
  }
}
