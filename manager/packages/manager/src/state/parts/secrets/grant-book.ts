import { emptyImmutableMap, type ImmutableMap, lookUpEntry, valuesOfMap } from '@leastwise/base'
import type { Grantee } from '@leastwise/contract'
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

/** A map whose entries are found by two keys. */
export type TwoLevelIndex<Entry> = ImmutableMap<ImmutableMap<Entry>>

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

export const EMPTY_MAP = emptyImmutableMap<never>()

/** Returns all entries with this first key. */
export const indexEntriesOf = <Entry>(index: TwoLevelIndex<Entry>, key: string): ImmutableMap<Entry> =>
  lookUpEntry(index, key) ?? EMPTY_MAP

export const granteeKey = (to: Grantee): string => (to.zone === undefined ? `node ${to.nodeId}` : `zone ${to.zone}`)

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
