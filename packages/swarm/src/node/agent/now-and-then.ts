/** The largest number of names that are remembered at one time. */
const MAX_NAMES = 1024

/**
 * Creates a rate limiter for log messages. It allows one message for each name in each pause, so that a peer cannot
 * fill a log.
 *
 * @param pauseMs - The shortest time between two messages for one name, in milliseconds.
 */
export function nowAndThen(pauseMs: number, now: () => number): (name: string) => boolean {
  let saidAt = new Map<string, number>()
  return (name) => {
    const at = now()
    const before = saidAt.get(name)
    if (before !== undefined && at >= before && at - before < pauseMs) return false
    if (saidAt.size >= MAX_NAMES) saidAt = new Map([...saidAt].filter(([, said]) => at >= said && at - said < pauseMs))
    // With this many names at once, one more message adds no information.
    if (saidAt.size >= MAX_NAMES) return false
    saidAt.set(name, at)
    return true
  }
}
