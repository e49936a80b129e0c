import { lookUpEntry, valuesOfMap, withEntry, withoutEntry } from '@leastwise/base'
import { listNodes, type Membership } from '@leastwise/membership/membership/membership-state.ts'
import { listSecrets } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { SecretCatalogueState } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import type { StatePart } from '../../state-part.ts'
import { say, withWhy } from '../../wording/wording.ts'
import {
  activeNodeReadersOf,
  EMPTY_MAP,
  findGrant,
  findGrantForNode,
  findNodeReader,
  type GrantEvent,
  type GrantsState,
  granteeKey,
  granteesOf,
  indexEntriesOf,
  isNodeStillReadingSecret,
  type NodeReaderRecord,
  type SecretGrant,
  type TwoLevelIndex,
} from './grant-book.ts'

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
  { readonly secrets: SecretCatalogueState; readonly membership: Membership }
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

  *readers(book, { cluster, secrets, isSealed, now }) {
    const nodes = listNodes(cluster.membership)
    for (const { id, what, grantees } of secrets) {
      const reading = new Set(activeNodeReadersOf(book, id).map(({ nodeId }) => nodeId))
      for (const nodeId of [...reading].sort())
        yield withWhy({ kind: 'node', id: nodeId }, say`it reads ${what} by a grant`)
      for (const { zone, nodeId } of grantees) {
        if (zone === undefined && !reading.has(nodeId))
          yield withWhy({ kind: 'node', id: nodeId }, say`${what} is granted to it`)
        if (zone === undefined || isSealed) continue
        const count = nodes.filter((node) => node.zone === zone).length
        yield withWhy({ kind: 'workers', zone, count }, say`${what} is granted to the zone`)
      }
      for (const { nodeId, secretIds, until } of valuesOfMap(book.kept))
        if (until > now && secretIds.includes(id))
          yield withWhy(
            { kind: 'node', id: nodeId },
            say`it gets its grant of ${what} back if it joins again by its rule`,
          )
    }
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
    'secret-granted': { effect: 'gives' },
    'reader-noted': { effect: 'gives' },
    'grants-kept': { effect: 'takes' },
    'secret-revoked': { effect: 'takes' },
    'readers-forgotten': { effect: 'gives' },
    'grantee-forgotten': { effect: 'takes' },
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
