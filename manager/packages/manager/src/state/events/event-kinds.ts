import { ClusterError } from '@leastwise/contract'
import { STATE_PARTS } from '../all-parts.ts'
import type { ClusterEvent } from '../cluster-state.ts'
import { decodePlainDataListItems } from '../log/plain-data.ts'
import type { EventKind } from '../state-part.ts'
import { completeStoredEvent } from './older-data.ts'

/** The kinds of events, by the name of the state part and the type of the event. */
const EVENT_KINDS_BY_STATE_PART = new Map<unknown, ReadonlyMap<unknown, unknown>>(
  Object.entries(STATE_PARTS).map(([name, { kinds }]) => [name, new Map(Object.entries(kinds))]),
) as ReadonlyMap<unknown, ReadonlyMap<unknown, EventKind<unknown>>>

const TOKEN_SNAPSHOT_EVENT_KIND = { effect: 'snapshot-only' } as const

/** Returns the kind of an event, or null if this release does not know the event. */
function eventKindOf(change: unknown): EventKind<unknown> | null {
  const { part, event } = (change ?? {}) as { readonly part?: unknown; readonly event?: { readonly type?: unknown } }
  return part === 'tokens-kept'
    ? TOKEN_SNAPSHOT_EVENT_KIND
    : (EVENT_KINDS_BY_STATE_PART.get(part)?.get(event?.type) ?? null)
}

/** Returns the generation (format version) that a manager must support to read this event. */
export function requiredGenerationOf(change: ClusterEvent): number {
  const kind = eventKindOf(change)
  if (kind === null || kind.effect === 'snapshot-only' || !('event' in change)) return 1
  const { generation = 1 } = kind
  return typeof generation === 'number' ? generation : generation(change.event)
}

/** Whether one of the events revokes a right or consumes it. A rollback of the log would restore that right. */
export const hasRevokingEvent = (events: readonly ClusterEvent[]): boolean =>
  events.some((event) => eventKindOf(event)?.effect === 'takes')

/** Whether an event occurs only in snapshots. */
export const isSnapshotOnly = (event: ClusterEvent): boolean => eventKindOf(event)?.effect === 'snapshot-only'

/**
 * Yields the events of a log record one by one. A snapshot may be too large for one string.
 *
 * @throws {@link ClusterError} `JOURNAL_UNREADABLE` also for a kind of event that this release does not know. Skipping
 * the event would lose a part of the state.
 */
export function* readEvents(bytes: Uint8Array): Generator<ClusterEvent, void, void> {
  for (const event of decodePlainDataListItems(bytes)) {
    if (eventKindOf(event) === null)
      throw new ClusterError(
        'JOURNAL_UNREADABLE',
        'the log holds an event that this version does not know; use the version that wrote it, or a later one',
      )
    yield completeStoredEvent(event as ClusterEvent)
  }
}

/** Returns all events of a log record as an array. */
export const decodeEvents = (bytes: Uint8Array): readonly ClusterEvent[] => [...readEvents(bytes)]
