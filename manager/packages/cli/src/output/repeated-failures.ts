import type { Announcement } from '@leastwise/contract'

/** A node repeats these events at each attempt, for as long as an outage lasts. */
const REPEATED_EVENTS: ReadonlySet<string> = new Set(['disconnected', 'join-failed', 'renewal-failed'])
const REMINDER_INTERVAL_MS = 600_000

/** Returns a check that is true for a failure that was printed in the last ten minutes, and after the last session. */
export function createRepetitionCheck(now = (): number => performance.now()): (event: Announcement) => boolean {
  const printedAt = new Map<string, number>()
  return (event) => {
    if (event.event === 'session') printedAt.clear()
    if (!REPEATED_EVENTS.has(event.event) || !('code' in event)) return false
    const key = `${event.event} ${String(event['code'])}`
    if (now() - (printedAt.get(key) ?? -Infinity) < REMINDER_INTERVAL_MS) return true
    printedAt.set(key, now())
    return false
  }
}
