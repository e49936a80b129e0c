import type { Announcement } from '../contract/events.ts'

/** How often an event was announced. */
export interface EventCount {
  readonly event: string
  /** The event's code; null for events without one. */
  readonly code: string | null
  readonly count: number
}

/**
 * The maximum number of separate counters, one for each combination of event kind and code. The number of codes has no
 * other bound, because an application may refuse peers with error codes of its own.
 */
const MAX_EVENT_COUNTERS = 1000
const ERROR_CODE_PATTERN = /^[A-Z][A-Z0-9_]{0,63}$/
const CATCH_ALL_ERROR_CODE = 'OTHER'

/** Counts events by kind and code. */
export function createEventCounts(): {
  readonly add: (event: Announcement) => void
  readonly all: () => readonly EventCount[]
} {
  const counts = new Map<string, EventCount>()
  const codeIn = ({ event, code }: Announcement): string | null => {
    if (typeof code !== 'string') return null
    const isKnown = counts.has(`${event} ${code}`)
    return ERROR_CODE_PATTERN.test(code) && (isKnown || counts.size < MAX_EVENT_COUNTERS) ? code : CATCH_ALL_ERROR_CODE
  }
  return {
    add: (told) => {
      const [{ event }, code] = [told, codeIn(told)]
      const key = `${event} ${code ?? ''}`
      counts.set(key, { event, code, count: (counts.get(key)?.count ?? 0) + 1 })
    },
    all: () => [...counts.values()],
  }
}
