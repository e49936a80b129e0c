import {
  emptyImmutableMap,
  type ImmutableMap,
  lookUpEntry,
  valuesOfMap,
  withEntry,
  withoutEntry,
} from '@leastwise/base'
import type { Grantee } from '@leastwise/contract'
import { listSecrets, type SecretCatalogueState } from '@leastwise/secrets'
import type { StatePart } from '../state-part.ts'
import type { HeldSecretState } from './holdings.ts'

/** The right of a zone or a node to read a secret without a task. */
export interface SecretGrant {
  readonly secretId: string
  readonly to: Grantee
}

/** A node that has asked for a granted secret. The manager stores this record before it sends a value. */
export interface NodeReaderRecord {
  readonly secretId: string
  readonly nodeId: string
  readonly zone?: string
  /** Identifies the node's process that asked for the secret. A restarted node has another id, and asks again. */
  readonly readerId: string
  /** The secret's newest valid version at the time when the node asked for the secret. */
  readonly first: number
  /** How many times the node has started to read the secret while `first` was the secret's newest version. */
  readonly starts: number
  /** The newest version at the time when the node stopped reading. Null while the node gets each new value. */
  readonly last: number | null
  /** The versions that the node has reported. */
  readonly holding: HeldSecretState
}

/** The grants of a node of a join rule that the managers have removed. Only its successor can get them. */
export interface KeptGrants {
  readonly nodeId: string
  /** A hash of the node's rule, subject and rejoin secret. The successor has the same hash. */
  readonly owner: string
  readonly secretIds: readonly string[]
  /** When the grants are forgotten, in epoch milliseconds. */
  readonly until: number
}

/** The first generation whose managers know `grants-kept`. */
export const KEPT_GRANTS_GENERATION = 5

/** A map whose entries are found by two keys. */
type TwoLevelIndex<Entry> = ImmutableMap<ImmutableMap<Entry>>

/** The grants of secrets to zones and nodes, and the nodes that use these grants. */
export interface GrantsState {
  readonly grants: TwoLevelIndex<SecretGrant>
  /** The grants to individual nodes, without the grants to zones. */
  readonly grantsByNode: TwoLevelIndex<SecretGrant>
  readonly readers: TwoLevelIndex<NodeReaderRecord>
  readonly readersByNode: TwoLevelIndex<NodeReaderRecord>
  /** By the id of the removed node. */
  readonly kept: ImmutableMap<KeptGrants>
}

/** An event about grants. Each command is stored unchanged as an event, unless the command changes nothing. */
export type GrantEvent =
  | ({ readonly type: 'secret-granted' } & SecretGrant)
  /**
   * Revokes the grant to `to`, or all grants of the secret if `to` is absent. `newest` is the secret's newest version
   * at the time of the revocation.
   */
  | { readonly type: 'secret-revoked'; readonly secretId: string; readonly to?: Grantee; readonly newest: number }
  | { readonly type: 'reader-noted'; readonly reader: NodeReaderRecord }
  /** The secret was removed. */
  | { readonly type: 'readers-forgotten'; readonly secretId: string }
  /** The node was removed. */
  | { readonly type: 'grantee-forgotten'; readonly nodeId: string }
  /** Replaces the kept grants of a node. An empty list of secrets removes the record. */
  | { readonly type: 'grants-kept'; readonly kept: KeptGrants }

const EMPTY_MAP = emptyImmutableMap<never>()

/** Returns all entries with this first key. */
export const indexEntriesOf = <Entry>(index: TwoLevelIndex<Entry>, key: string): ImmutableMap<Entry> =>
  lookUpEntry(index, key) ?? EMPTY_MAP

/** Sets an entry, or removes it if `entry` is null. */
function setIndexEntry<Entry>(
  index: TwoLevelIndex<Entry>,
  key: string,
  inner: string,
  entry: Entry | null,
): TwoLevelIndex<Entry> {
  const before = indexEntriesOf(index, key)
  const after = entry === null ? withoutEntry(before, inner) : withEntry(before, inner, entry)
  return after.size === 0 ? withoutEntry(index, key) : withEntry(index, key, after)
}

const granteeKey = (to: Grantee): string => (to.zone === undefined ? `node ${to.nodeId}` : `zone ${to.zone}`)

export const findGrant = (book: GrantsState, secretId: string, to: Grantee): SecretGrant | null =>
  lookUpEntry(indexEntriesOf(book.grants, secretId), granteeKey(to))

export const findNodeReader = (book: GrantsState, secretId: string, nodeId: string): NodeReaderRecord | null =>
  lookUpEntry(indexEntriesOf(book.readers, secretId), nodeId)

/** Returns a grant by which the node may read the secret, or null. */
export const findGrantForNode = (
  book: GrantsState,
  secretId: string,
  { nodeId, zone }: { readonly nodeId: string; readonly zone?: string | undefined },
): SecretGrant | null =>
  (zone === undefined ? null : findGrant(book, secretId, { zone })) ?? findGrant(book, secretId, { nodeId })

/** The zones and nodes to which a secret is granted. The sorted zones come first, and then the sorted nodes. */
export const granteesOf = (book: GrantsState, secretId: string): readonly Grantee[] =>
  [...valuesOfMap(indexEntriesOf(book.grants, secretId))]
    .map(({ to }) => ({ to, order: to.zone ?? `~${to.nodeId}` }))
    .sort((a, b) => (a.order < b.order ? -1 : 1))
    .map(({ to }) => to)

export const isNodeStillReadingSecret = ({ last }: NodeReaderRecord): boolean => last === null

/** The nodes that get each new value of a secret. */
export const activeNodeReadersOf = (book: GrantsState, secretId: string): readonly NodeReaderRecord[] =>
  [...valuesOfMap(indexEntriesOf(book.readers, secretId))].filter(isNodeStillReadingSecret)

const setGrant = (book: GrantsState, { secretId, to }: SecretGrant, grant: SecretGrant | null): GrantsState => ({
  ...book,
  grants: setIndexEntry(book.grants, secretId, granteeKey(to), grant),
  grantsByNode:
    to.nodeId === undefined ? book.grantsByNode : setIndexEntry(book.grantsByNode, to.nodeId, secretId, grant),
})

const setNodeReader = (
  book: GrantsState,
  { secretId, nodeId }: NodeReaderRecord,
  reader: NodeReaderRecord | null,
): GrantsState => ({
  ...book,
  readers: setIndexEntry(book.readers, secretId, nodeId, reader),
  readersByNode: setIndexEntry(book.readersByNode, nodeId, secretId, reader),
})

/** The grants and the records of reading nodes that an event removes. */
function findEntriesRemovedByEvent(
  book: GrantsState,
  event: GrantEvent,
): readonly [readonly SecretGrant[], readonly NodeReaderRecord[]] {
  const all = <Entry>(index: TwoLevelIndex<Entry>, key: string): readonly Entry[] => [
    ...valuesOfMap(indexEntriesOf(index, key)),
  ]
  if (event.type === 'grantee-forgotten')
    return [all(book.grantsByNode, event.nodeId), all(book.readersByNode, event.nodeId)]
  if (event.type === 'readers-forgotten') return [[], all(book.readers, event.secretId)]
  if (event.type !== 'secret-revoked') return [[], []]
  if (event.to === undefined) return [all(book.grants, event.secretId), []]
  return [[findGrant(book, event.secretId, event.to) ?? []].flat(), []]
}

/**
 * Stops sending the secret to the nodes that have no grant left. A single event covers all nodes of a zone, regardless
 * of their number.
 */
function applyGrantRevocation(
  book: GrantsState,
  { secretId, to, newest }: GrantEvent & { type: 'secret-revoked' },
): GrantsState {
  const readers =
    to?.nodeId === undefined
      ? activeNodeReadersOf(book, secretId)
      : [findNodeReader(book, secretId, to.nodeId) ?? []].flat()
  return readers
    .filter((reader) => isNodeStillReadingSecret(reader) && findGrantForNode(book, secretId, reader) === null)
    .reduce((rest, reader) => setNodeReader(rest, reader, { ...reader, last: newest }), book)
}

function doesEventChangeGrants(book: GrantsState, event: GrantEvent): boolean {
  if (event.type === 'secret-granted') return findGrant(book, event.secretId, event.to) === null
  if (event.type === 'grants-kept') return true
  return event.type === 'reader-noted' || findEntriesRemovedByEvent(book, event).some(({ length }) => length > 0)
}

/**
 * The maximum sizes in a snapshot of a grant record, and of the record of a node that reads a secret. The second record
 * has a bounded size, because the reasons in the node's reports are not stored.
 */
const GRANT_SIZE_BYTES = 256
const NODE_READER_SIZE_BYTES = 768

export const grantsStatePart: StatePart<
  GrantsState,
  GrantEvent,
  GrantEvent,
  { readonly secrets: SecretCatalogueState }
> = {
  initial: {
    grants: EMPTY_MAP,
    grantsByNode: EMPTY_MAP,
    readers: EMPTY_MAP,
    readersByNode: EMPTY_MAP,
    kept: EMPTY_MAP,
  },

  decide: (book: GrantsState, command: GrantEvent): readonly GrantEvent[] =>
    doesEventChangeGrants(book, command) ? [command] : [],

  evolve(book: GrantsState, event: GrantEvent): GrantsState {
    if (event.type === 'secret-granted') return setGrant(book, event, { secretId: event.secretId, to: event.to })
    if (event.type === 'reader-noted') return setNodeReader(book, event.reader, event.reader)
    if (event.type === 'grants-kept') {
      const { nodeId, secretIds } = event.kept
      const kept = secretIds.length === 0 ? withoutEntry(book.kept, nodeId) : withEntry(book.kept, nodeId, event.kept)
      return { ...book, kept }
    }
    const [grants, readers] = findEntriesRemovedByEvent(book, event)
    const withoutGrants = grants.reduce((rest, grant) => setGrant(rest, grant, null), book)
    if (event.type === 'secret-revoked') return applyGrantRevocation(withoutGrants, event)
    return readers.reduce((rest, reader) => setNodeReader(rest, reader, null), withoutGrants)
  },

  *history({ grants, readers, kept }) {
    for (const one of valuesOfMap(kept)) yield { type: 'grants-kept', kept: one }
    for (const some of valuesOfMap(grants))
      for (const grant of valuesOfMap(some)) yield { type: 'secret-granted', ...grant }
    for (const some of valuesOfMap(readers))
      for (const reader of valuesOfMap(some)) yield { type: 'reader-noted', reader }
  },

  incidents: {
    *breakIn(book, { cluster, isManager }) {
      for (const { id, name } of isManager ? listSecrets(cluster.secrets) : []) {
        const grantees = granteesOf(book, id).map(granteeKey).join(', ')
        if (grantees !== '')
          yield {
            step: {
              kind: 'grant',
              id: name,
              why: `the manager may have granted it; check before you set a new value: ${grantees}`,
              command: ['secret', 'explain', name],
            },
          }
      }
    },
    *restore({ grants, kept }) {
      if (grants.size + kept.size > 0)
        yield {
          step: {
            kind: 'grant',
            id: 'all',
            why: 'Grants of secrets that were revoked since are valid again. Revoke them before you update secrets',
            command: ['secret', 'ls'],
          },
        }
    },
    retirement: { unaffected: 'Grants do not depend on the manager that made them.' },
  },

  kinds: {
    'secret-granted': { effect: 'gives', generation: 3 },
    'reader-noted': { effect: 'gives', generation: 3 },
    'grants-kept': { effect: 'takes', generation: KEPT_GRANTS_GENERATION },
    // The next three events require only generation (format version) 1, so that an older manager that joins later
    // cannot block them. They occur only after a grant, which already requires generation 3.
    'secret-revoked': { effect: 'takes', generation: 1 },
    'readers-forgotten': { effect: 'gives', generation: 1 },
    'grantee-forgotten': { effect: 'takes', generation: 1 },
  },

  sizeChange(book, event) {
    if (event.type === 'secret-granted') return doesEventChangeGrants(book, event) ? GRANT_SIZE_BYTES : 0
    if (event.type === 'reader-noted')
      return findNodeReader(book, event.reader.secretId, event.reader.nodeId) === null ? NODE_READER_SIZE_BYTES : 0
    if (event.type === 'grants-kept') {
      const before = lookUpEntry(book.kept, event.kept.nodeId)?.secretIds.length ?? 0
      return (event.kept.secretIds.length - before) * GRANT_SIZE_BYTES
    }
    const [grants, readers] = findEntriesRemovedByEvent(book, event)
    return -grants.length * GRANT_SIZE_BYTES - readers.length * NODE_READER_SIZE_BYTES
  },
}
