import type { Grantee } from '../../../contract/grantee.ts'
import {
  emptySharedMap,
  lookUp,
  type SharedMap,
  valuesOf,
  withEntry,
  withoutEntry,
} from '../../../storage/shared-map.ts'
import type { StatePart } from '../state-part.ts'
import type { Holding } from './holdings.ts'

/** The right of a zone or a node to read a secret without a task. */
export interface Grant {
  readonly secretId: string
  readonly to: Grantee
}

/** A node that has asked for a granted secret. The manager stores this record before it sends a value. */
export interface NodeReader {
  readonly secretId: string
  readonly nodeId: string
  readonly zone?: string
  /** Identifies the run of the node that asked. A restarted node has another id, and asks again. */
  readonly readerId: string
  /** The newest valid version when the node asked. */
  readonly first: number
  /** How often the node has started to read while this was the version in `first`. */
  readonly starts: number
  /** The newest version at the time when the node stopped reading. Null while the node gets each new value. */
  readonly last: number | null
  /** The versions that the node has reported. */
  readonly holding: Holding
}

/** A map whose entries are found by two keys. */
type Index<Entry> = SharedMap<SharedMap<Entry>>

/** The grants to zones and nodes, and the nodes that use them. */
export interface GrantBook {
  readonly grants: Index<Grant>
  /** Only the grants to single nodes. */
  readonly grantsByNode: Index<Grant>
  readonly readers: Index<NodeReader>
  readonly readersByNode: Index<NodeReader>
}

/** An event of this part. Each command is stored unchanged as an event, unless it changes nothing. */
export type GrantEvent =
  | ({ readonly type: 'secret-granted' } & Grant)
  /** Without `to`, all grants of the secret end. `newest` is the newest version at that time. */
  | { readonly type: 'secret-revoked'; readonly secretId: string; readonly to?: Grantee; readonly newest: number }
  | { readonly type: 'reader-noted'; readonly reader: NodeReader }
  /** The secret was removed. */
  | { readonly type: 'readers-forgotten'; readonly secretId: string }
  /** The node was removed. */
  | { readonly type: 'grantee-forgotten'; readonly nodeId: string }

const NONE = emptySharedMap<never>()

/** Returns all entries with this first key. */
export const entriesOf = <Entry>(index: Index<Entry>, key: string): SharedMap<Entry> => lookUp(index, key) ?? NONE

/** Sets an entry, or removes it if `entry` is null. */
function put<Entry>(index: Index<Entry>, key: string, inner: string, entry: Entry | null): Index<Entry> {
  const before = entriesOf(index, key)
  const after = entry === null ? withoutEntry(before, inner) : withEntry(before, inner, entry)
  return after.size === 0 ? withoutEntry(index, key) : withEntry(index, key, after)
}

const keyOf = (to: Grantee): string => (to.zone === undefined ? `node ${to.nodeId}` : `zone ${to.zone}`)

export const findGrant = (book: GrantBook, secretId: string, to: Grantee): Grant | null =>
  lookUp(entriesOf(book.grants, secretId), keyOf(to))

export const findReader = (book: GrantBook, secretId: string, nodeId: string): NodeReader | null =>
  lookUp(entriesOf(book.readers, secretId), nodeId)

/** Returns a grant by which the node may read the secret, or null. */
export const grantFor = (
  book: GrantBook,
  secretId: string,
  { nodeId, zone }: { readonly nodeId: string; readonly zone?: string | undefined },
): Grant | null =>
  (zone === undefined ? null : findGrant(book, secretId, { zone })) ?? findGrant(book, secretId, { nodeId })

/** The grantees of a secret: the zones first, and then the nodes, each sorted. */
export const granteesOf = (book: GrantBook, secretId: string): readonly Grantee[] =>
  [...valuesOf(entriesOf(book.grants, secretId))]
    .map(({ to }) => ({ to, order: to.zone ?? `~${to.nodeId}` }))
    .sort((a, b) => (a.order < b.order ? -1 : 1))
    .map(({ to }) => to)

export const isReading = ({ last }: NodeReader): boolean => last === null

/** The nodes that get each new value of a secret. */
export const readersOf = (book: GrantBook, secretId: string): readonly NodeReader[] =>
  [...valuesOf(entriesOf(book.readers, secretId))].filter(isReading)

const setGrant = (book: GrantBook, { secretId, to }: Grant, grant: Grant | null): GrantBook => ({
  ...book,
  grants: put(book.grants, secretId, keyOf(to), grant),
  grantsByNode: to.nodeId === undefined ? book.grantsByNode : put(book.grantsByNode, to.nodeId, secretId, grant),
})

const setReader = (book: GrantBook, { secretId, nodeId }: NodeReader, reader: NodeReader | null): GrantBook => ({
  ...book,
  readers: put(book.readers, secretId, nodeId, reader),
  readersByNode: put(book.readersByNode, nodeId, secretId, reader),
})

/** The grants and readers that an event removes. */
function removedBy(book: GrantBook, event: GrantEvent): readonly [readonly Grant[], readonly NodeReader[]] {
  const all = <Entry>(index: Index<Entry>, key: string): readonly Entry[] => [...valuesOf(entriesOf(index, key))]
  if (event.type === 'grantee-forgotten')
    return [all(book.grantsByNode, event.nodeId), all(book.readersByNode, event.nodeId)]
  if (event.type === 'readers-forgotten') return [[], all(book.readers, event.secretId)]
  if (event.type !== 'secret-revoked') return [[], []]
  if (event.to === undefined) return [all(book.grants, event.secretId), []]
  return [[findGrant(book, event.secretId, event.to) ?? []].flat(), []]
}

/** Stops sending the secret to the nodes that have no grant left. One event does that for a zone of any size. */
function afterRevoke(book: GrantBook, { secretId, to, newest }: GrantEvent & { type: 'secret-revoked' }): GrantBook {
  const readers =
    to?.nodeId === undefined ? readersOf(book, secretId) : [findReader(book, secretId, to.nodeId) ?? []].flat()
  return readers
    .filter((reader) => isReading(reader) && grantFor(book, secretId, reader) === null)
    .reduce((rest, reader) => setReader(rest, reader, { ...reader, last: newest }), book)
}

function isNew(book: GrantBook, event: GrantEvent): boolean {
  if (event.type === 'secret-granted') return findGrant(book, event.secretId, event.to) === null
  return event.type === 'reader-noted' || removedBy(book, event).some(({ length }) => length > 0)
}

/**
 * The largest sizes of a grant and of a reader in a snapshot. A reader's size is bounded because its reports store no
 * reasons.
 */
const GRANT_BYTES = 256
const READER_BYTES = 768

export const grantBook: StatePart<GrantBook, GrantEvent, GrantEvent> = {
  initial: { grants: NONE, grantsByNode: NONE, readers: NONE, readersByNode: NONE },

  decide: (book: GrantBook, command: GrantEvent): readonly GrantEvent[] => (isNew(book, command) ? [command] : []),

  evolve(book: GrantBook, event: GrantEvent): GrantBook {
    if (event.type === 'secret-granted') return setGrant(book, event, { secretId: event.secretId, to: event.to })
    if (event.type === 'reader-noted') return setReader(book, event.reader, event.reader)
    const [grants, readers] = removedBy(book, event)
    const withoutGrants = grants.reduce((rest, grant) => setGrant(rest, grant, null), book)
    if (event.type === 'secret-revoked') return afterRevoke(withoutGrants, event)
    return readers.reduce((rest, reader) => setReader(rest, reader, null), withoutGrants)
  },

  *history({ grants, readers }) {
    for (const some of valuesOf(grants)) for (const grant of valuesOf(some)) yield { type: 'secret-granted', ...grant }
    for (const some of valuesOf(readers)) for (const reader of valuesOf(some)) yield { type: 'reader-noted', reader }
  },

  kinds: {
    'secret-granted': { effect: 'gives', generation: 3 },
    'reader-noted': { effect: 'gives', generation: 3 },
    // These events can only follow a grant, which already requires new managers. An older manager that joins later must
    // not block them.
    'secret-revoked': { effect: 'takes', generation: 1 },
    'readers-forgotten': { effect: 'gives', generation: 1 },
    'grantee-forgotten': { effect: 'takes', generation: 1 },
  },

  sizeChange(book, event) {
    if (event.type === 'secret-granted') return isNew(book, event) ? GRANT_BYTES : 0
    if (event.type === 'reader-noted')
      return findReader(book, event.reader.secretId, event.reader.nodeId) === null ? READER_BYTES : 0
    const [grants, readers] = removedBy(book, event)
    return -grants.length * GRANT_BYTES - readers.length * READER_BYTES
  },
}
