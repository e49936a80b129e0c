import { channel } from 'node:diagnostics_channel'
import { copyData, createNotifier } from '@leastwise/base'
import { validateOptions } from '../system/options/options.ts'
import type { Announcement, MissedEventsNotice } from './events.ts'
import { callListener } from './listener.ts'

/** How many events are buffered for consumers that start late or are slow. */
export const MAX_BUFFERED_EVENTS = 1000
/** The limit on the total size of the buffered events, in characters. */
export const MAX_BUFFERED_CHARS: number = 1024 * 1024

/** How often an event was announced. */
interface EventCount {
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
function createEventCounts(): {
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

/**
 * The events of one manager or node. All consumers share one buffer of events, so a slow consumer needs no extra
 * memory.
 */
export interface EventStream<Told extends Announcement> {
  readonly announce: (announcement: Told) => void
  /** Yields the recent events, and then each new one until the stream is closed. */
  readonly read: (options?: {
    /** Aborting this signal ends the iteration, which then throws the signal's reason. */
    readonly signal?: AbortSignal
  }) => AsyncGenerator<(Told & { readonly at: number }) | MissedEventsNotice, void, void>
  /** Returns only the recent events. */
  readonly recent: () => readonly (Told & { readonly at: number })[]
  /** Returns how many events of each kind and code have occurred. */
  readonly counts: () => readonly EventCount[]
  /** Ends the stream. Consumers still get the buffered events, and then finish. */
  readonly close: () => void
}

/**
 * Creates the event stream of a manager or a node.
 *
 * @param name - Selects the diagnostics channel `leastwise:NAME`, on which the events are also published.
 * @param onEvent - Called immediately with each event.
 */
export function createEventStream<Told extends Announcement>(
  name: 'manager' | 'node',
  onEvent?: (event: Told & { readonly at: number }) => void,
  now: () => number = Date.now,
): EventStream<Told> {
  type Event = Told & { readonly at: number }
  // An event may have parts of the state, so each of its readers gets a copy.
  const copyOf = (event: Event): Event => Object.freeze(copyData(event))
  const subscribed = channel(`leastwise:${name}`)
  const changed = createNotifier()
  /** The buffered events, in order. A gap in the numbers means that an event was dropped. */
  const kept: { readonly number: number; readonly event: Event; readonly chars: number }[] = []
  /** The number of buffered events of each kind. */
  const kinds = new Map<string, number>()
  const counts = createEventCounts()
  let [total, chars, isClosed] = [0, 0, false]

  const tally = (kind: string, more: number): void => {
    const left = (kinds.get(kind) ?? 0) + more
    if (left === 0) kinds.delete(kind)
    else kinds.set(kind, left)
  }
  /**
   * Drops one event from the buffer, normally the oldest. If events of the given kind fill more than half of the
   * buffer, the oldest event of that kind is dropped instead. So a burst, such as the refusals of a peer that keeps
   * retrying, does not replace all other events.
   */
  const makeRoom = (kind: string): void => {
    const isSame = ({ event }: (typeof kept)[number]): boolean => event.event === kind
    const at = (kinds.get(kind) ?? 0) > kept.length / 2 ? kept.findIndex(isSame) : 0
    const gone = kept[at]
    if (gone === undefined) return
    // `splice` would move all later entries. There are fewer earlier ones, and `shift` moves none.
    for (let to = at; to > 0; to -= 1) kept[to] = kept[to - 1] ?? gone
    kept.shift()
    chars -= gone.chars
    tally(gone.event.event, -1)
  }

  const read = async function* (signal: AbortSignal): AsyncGenerator<Event | MissedEventsNotice, void, void> {
    for (let next = kept[0]?.number ?? total; ;) {
      signal.throwIfAborted()
      const entry = kept.find(({ number }) => number >= next)
      const count = (entry?.number ?? (isClosed ? total : next)) - next
      next += count
      if (count > 0) yield { at: now(), event: 'missed', count }
      if (entry !== undefined) {
        next += 1
        yield copyOf(entry.event)
      } else if (isClosed) return
      else await changed.wait(signal)
    }
  }
  return {
    announce: (announcement) => {
      const event: Event = Object.freeze({ at: now(), ...announcement })
      counts.add(event)
      const size = JSON.stringify(event).length
      kept.push({ number: total, event, chars: size })
      tally(event.event, 1)
      total += 1
      chars += size
      while (kept.length > MAX_BUFFERED_EVENTS || chars > MAX_BUFFERED_CHARS) makeRoom(event.event)
      changed.notify()
      if (subscribed.hasSubscribers) subscribed.publish(copyOf(event))
      if (onEvent !== undefined) callListener(onEvent, copyOf(event))
    },
    read: (options = {}) =>
      read(validateOptions('events', options, { signal: 'an AbortSignal?' }).signal ?? new AbortController().signal),
    recent: () => kept.map(({ event }) => event),
    counts: counts.all,
    close: () => {
      isClosed = true
      changed.notify()
    },
  }
}
