// Bounds the work that clients without a certificate can start. A client that hangs up leaves its work behind, so a slow
// store would otherwise collect it without end. The requests of members are never refused here.
//
// A call without a result after a minute is overdue. It then frees its place, so that hung calls cannot block the
// routes for ever. A route with very many overdue calls gets a much lower limit, until one of its calls succeeds.

import { REQUEST_TIMEOUT_MS } from '@leastwise/protocol/credentials.ts'
import type { Route } from './server-routes.ts'
import { MAX_UNAUTHENTICATED } from './unauthenticated-clients.ts'

// Limit: unauthenticated requests that hang at one route of `serveHttps`.
// Beyond it: it takes 8 at a time, until one succeeds.
const MAX_OVERDUE = 4096
/** The limit at a route with too many hung calls. These few calls find out whether it works again. */
const MAX_PROBES = 8
const CHECK_SERVICES = 'check the store, the signer, and your functions redeem and hosts'

interface RouteCall {
  readonly route: Route
  readonly path: string | undefined
  readonly isMember: boolean
  readonly isHealthCheck: boolean
}

/** A running call of a route. Dispose of it at its end. */
interface RouteWork extends Disposable {
  readonly noteSuccess: () => void
  /** Gives the call another minute, because it has shown with a heartbeat that it does not hang. */
  readonly restart: () => void
}

/** Returns a function that counts a call, or throws if too many are running. */
export function trackRouteWork(warn: (reason: string) => void): (call: RouteCall) => RouteWork {
  // Health checks have their own count. Otherwise a load balancer would drop each server while joins wait for a signer.
  const healthChecks = new Set<RouteCall>()
  const otherCalls = new Set<RouteCall>()
  /** How many calls of each route have become overdue since its last success. Each may hold memory for ever. */
  const overdueCounts = new Map<Route, number>()
  const overdueCountOf = (route: Route): number => overdueCounts.get(route) ?? 0

  return (call) => {
    const { route, isMember } = call
    const runningCalls = call.isHealthCheck ? healthChecks : otherCalls
    const limit = overdueCountOf(route) < MAX_OVERDUE ? MAX_UNAUTHENTICATED : MAX_PROBES
    if (!isMember && runningCalls.size >= limit)
      throw new Error(`${limit} requests of clients without a certificate are open; ${CHECK_SERVICES}`)
    if (!isMember) runningCalls.add(call)
    // A function of the application may never end. After a minute its request no longer counts, and may still succeed.
    const overdueTimer = setTimeout(() => {
      if (runningCalls.delete(call)) overdueCounts.set(route, overdueCountOf(route) + 1)
      warn(`${call.path} has had no result for a minute; ${CHECK_SERVICES}`)
    }, REQUEST_TIMEOUT_MS).unref()
    return {
      noteSuccess: () => void overdueCounts.delete(route),
      restart: () => void overdueTimer.refresh(),
      [Symbol.dispose]: () => {
        clearTimeout(overdueTimer)
        runningCalls.delete(call)
      },
    }
  }
}
