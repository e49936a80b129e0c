/** So many names are remembered at a time. */
const MAX_NAMES = 1024

/**
 * Whether to say something of somebody again: once in a while, however often it happens, so that nobody can fill a log.
 *
 * @param pauseMs - The least time between two, in milliseconds.
 */
export function nowAndThen(pauseMs: number, now: () => number): (name: string) => boolean {
  let saidAt = new Map<string, number>()
  return (name) => {
    const at = now()
    const before = saidAt.get(name)
    if (before !== undefined && at >= before && at - before < pauseMs) return false
    if (saidAt.size >= MAX_NAMES) saidAt = new Map([...saidAt].filter(([, said]) => at >= said && at - said < pauseMs))
    // With so many at once one more line says nothing new.
    if (saidAt.size >= MAX_NAMES) return false
    saidAt.set(name, at)
    return true
  }
}
