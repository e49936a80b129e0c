import { ClusterError } from '../../errors.ts'
import { readList } from '../../storage/plain-data.ts'
import type { ClusterEvent } from './cluster-state.ts'

/**
 * The effect of a kind of event on the nodes, tasks or operators that it concerns. It `gives` something, or it `takes`
 * something away or uses it up. A `kept` event occurs only in snapshots.
 */
type Effect = 'gives' | 'takes' | 'kept'

type Typed = Extract<ClusterEvent, { readonly event: unknown }>
type KindOf<Part extends Typed['part']> = Extract<Typed, { readonly part: Part }>['event']['type']

/** Every kind of event that this release knows. A kind that is missing here does not compile. */
const EFFECTS: { readonly [Part in Typed['part']]: Readonly<Record<KindOf<Part>, Effect>> } = {
  authority: {
    'authority-founded': 'gives',
    'lifetime-set': 'takes',
    'rotation-planned': 'gives',
    'rotation-started': 'gives',
    'reissue-begun': 'gives',
    'batch-asked': 'gives',
    'nodes-observed': 'gives',
    'rotation-aborted': 'takes',
    'rotation-finished': 'takes',
    'rotation-reverted': 'takes',
    'rotation-closed': 'takes',
    'rotation-restored': 'kept',
    'rotation-nodes-restored': 'kept',
  },
  tokens: {
    'token-minted': 'gives',
    'token-redeemed': 'takes',
    'token-revoked': 'takes',
    'tokens-retired': 'takes',
    'tokens-pruned': 'gives',
  },
  membership: {
    'node-admitted': 'gives',
    'renewal-requested': 'gives',
    'renewal-received': 'gives',
    'certificate-recorded': 'gives',
    'role-changed': 'takes',
    'node-evicted': 'takes',
    'evictions-pruned': 'gives',
    'node-restored': 'kept',
  },
  operators: {
    'operator-admitted': 'gives',
    'operator-certificate-recorded': 'gives',
    'operator-evicted': 'takes',
    'operators-pruned': 'gives',
    'operator-restored': 'kept',
  },
  evictions: { 'evictions-added': 'takes', 'ended-forgotten': 'gives' },
  secrets: {
    'secret-created': 'gives',
    'secret-labelled': 'gives',
    'value-updated': 'takes',
    'value-switched': 'gives',
    'version-retired': 'takes',
    'secret-restored': 'kept',
    'secret-removed': 'takes',
    'task-granted': 'gives',
    'task-released': 'gives',
  },
  tasks: {
    'task-created': 'gives',
    'task-reported': 'gives',
    'task-removed': 'takes',
    'node-forgotten': 'takes',
    'ended-forgotten': 'gives',
    'history-set': 'gives',
  },
  managers: { 'manager-announced': 'gives', 'manager-withdrawn': 'takes' },
  issuers: {
    'intermediate-requested': 'gives',
    'intermediate-recorded': 'gives',
    'issuer-forgotten': 'takes',
    'intermediates-ended': 'gives',
  },
  spiffe: { 'trust-domain-set': 'gives' },
  recoveries: {
    'recovery-grace-set': 'takes',
    'recovery-claimed': 'gives',
    'recovery-approved': 'gives',
    'recovery-forgotten': 'takes',
  },
  receipts: { 'receipt-noted': 'gives', 'receipts-kept': 'kept', 'holdings-kept': 'kept' },
  networkKeys: { 'network-keys-changed': 'takes' },
  // The effect of a host's event is unknown here, so `host-recorded` counts as taking.
  host: { 'host-recorded': 'takes', 'host-kept': 'kept' },
}

/**
 * The generation that introduced each kind of event. Only kinds are listed that an older manager cannot skip without
 * losing state. Release 0.1 reads generation 1.
 */
const LATER_KINDS: ReadonlyMap<string, number> = new Map([
  ['value-updated', 2],
  ['value-switched', 2],
  ['version-retired', 2],
  ['host-recorded', 2],
  ['network-keys-changed', 2],
])

/**
 * Fields of known kinds that release 0.1 ignores. That release would give a secret to any task, and start a task
 * without what it needs.
 */
const LATER_MEMBERS = {
  secret: ['services', 'zones'],
  task: ['env', 'secretSignal', 'service', 'spec', 'templates'],
} as const

/** The generation of events that a manager must be able to read to understand this event. */
export function generationOf(change: ClusterEvent): number {
  if (!('event' in change)) return 1
  const { event } = change
  if (event.type === 'secret-created' && LATER_MEMBERS.secret.some((name) => event[name] !== undefined)) return 2
  if (event.type === 'task-created' && LATER_MEMBERS.task.some((name) => event.task[name] !== undefined)) return 2
  // Release 0.1 would give such a task the current value, not the pinned version.
  if (event.type === 'task-granted' && event.references.some(({ version }) => version !== undefined)) return 2
  // Release 0.2 would apply the event with a decider of any version, and drop it in its next snapshot.
  if (event.type === 'host-recorded' && event.version !== undefined) return 3
  return LATER_KINDS.get(event.type) ?? 1
}

/** Returns the effect of an event, or null if this release does not know the event. */
function effectOf(change: unknown): Effect | null {
  const { part, event } = (change ?? {}) as { readonly part?: unknown; readonly event?: { readonly type?: unknown } }
  if (part === 'tokens-kept') return 'kept'
  const kinds: Readonly<Record<string, Effect>> | null =
    typeof part === 'string' && Object.hasOwn(EFFECTS, part) ? EFFECTS[part as Typed['part']] : null
  const type = event?.type
  return kinds !== null && typeof type === 'string' && Object.hasOwn(kinds, type) ? (kinds[type] ?? null) : null
}

/** Whether one of the events takes something away. A rollback of the log would give it back. */
export const takesAway = (events: readonly ClusterEvent[]): boolean =>
  events.some((event) => effectOf(event) === 'takes')

/** Whether an event occurs only in snapshots. */
export const isKept = (event: ClusterEvent): boolean => effectOf(event) === 'kept'

/**
 * Yields the events of a log record one by one. A snapshot may hold more than fits into one string.
 *
 * @throws {@link ClusterError} `JOURNAL_UNREADABLE` also for a kind of event that this release does not know. Skipping
 * the event would lose a part of the state.
 */
export function* readEvents(bytes: Uint8Array): Generator<ClusterEvent, void, void> {
  for (const event of readList(bytes)) {
    if (effectOf(event) === null)
      throw new ClusterError(
        'JOURNAL_UNREADABLE',
        'the log holds an event that this version does not know; use the version that wrote it, or a later one',
      )
    yield event as ClusterEvent
  }
}

/** Returns all events of a log record as an array. */
export const eventsIn = (bytes: Uint8Array): readonly ClusterEvent[] => [...readEvents(bytes)]
