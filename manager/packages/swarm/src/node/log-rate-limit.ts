/** The maximum number of names for which the rate limiter stores the time of the last log message. */
const MAX_RATE_LIMITED_NAMES = 1024

/**
 * Creates a rate limiter for log messages. It allows one message for each name in each pause, so that a peer cannot
 * fill a log.
 *
 * @param pauseMs - The shortest time between two messages for one name, in milliseconds.
 */
export function createLogRateLimit(pauseMs: number, now: () => number): (name: string) => boolean {
  let loggedAt = new Map<string, number>()
  return (name) => {
    const at = now()
    const before = loggedAt.get(name)
    if (before !== undefined && at >= before && at - before < pauseMs) return false
    if (loggedAt.size >= MAX_RATE_LIMITED_NAMES)
      loggedAt = new Map([...loggedAt].filter(([, logged]) => at >= logged && at - logged < pauseMs))
    // The message is dropped if messages for this many different names were logged recently. One more message would add
    // no information.
    if (loggedAt.size >= MAX_RATE_LIMITED_NAMES) return false
    loggedAt.set(name, at)
    return true
  }
}
