import { diffMaps, emptyImmutableMap, type ImmutableMap, lookUpEntry } from '@leastwise/base'
import { valueIdForNodeReader } from '@leastwise/contract'
import type { AssignedSecret } from '@leastwise/secrets/assignments/assignment-set.ts'
import { secretVersions } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import {
  indexEntriesOf,
  isNodeStillReadingSecret,
  type NodeReaderRecord,
} from '../../state/parts/secrets/grant-book.ts'
import { isSealedSecret } from '../../state/parts/secrets/sealed-secrets.ts'
import { validValuesOf } from '../../state/secrets/secret-queries.ts'

export type SecretToSend = AssignedSecret & { readonly isSealed?: boolean; readonly expiresAt?: number | undefined }

const NO_NODE_READERS = emptyImmutableMap<NodeReaderRecord>()

/** Tracks the values that were sent to a node for the secrets that the node reads without a task. */
export class NodeReaderValueTracker {
  #readers: ImmutableMap<NodeReaderRecord> = NO_NODE_READERS
  /** For each secret, a map from the id under which a value was sent to the version of that value. */
  readonly #sent = new Map<string, ReadonlyMap<string, number | undefined>>()

  /**
   * Returns the values to send and the ids to remove.
   *
   * @param changed - The secrets that have a new value.
   */
  look(
    { grants, secrets, sealed }: ClusterState,
    nodeId: string,
    changed: readonly string[],
  ): { readonly fresh: readonly SecretToSend[]; readonly idle: readonly string[] } {
    const readers = indexEntriesOf(grants.readersByNode, nodeId)
    const differing = diffMaps(this.#readers, readers).map(({ key }) => key)
    this.#readers = readers
    const fresh: SecretToSend[] = []
    const idle: string[] = []
    for (const secretId of new Set([...differing, ...changed.filter((id) => this.#sent.has(id))])) {
      const reader = lookUpEntry(readers, secretId)
      const values =
        reader === null || !isNodeStillReadingSecret(reader)
          ? []
          : validValuesOf(secrets, secretId).map((one) => ({
              ...one,
              id: valueIdForNodeReader(reader.readerId, one.id),
              isSealed: isSealedSecret({ sealed }, secretId),
              expiresAt: secretVersions(secrets, secretId).find(({ valueVersion }) => valueVersion === one.valueVersion)
                ?.expiresAt,
            }))
      const before = this.#sent.get(secretId)
      const after = new Map(values.map(({ id, valueVersion }) => [id, valueVersion]))
      // The order is reversed, because a large assignment set is sent in parts. The previous value goes first, so that
      // the node has the previous value when the new value arrives.
      fresh.push(...values.filter(({ id, valueVersion }) => before?.get(id) !== valueVersion).reverse())
      idle.push(...[...(before?.keys() ?? [])].filter((id) => !after.has(id)))
      if (after.size === 0) this.#sent.delete(secretId)
      else this.#sent.set(secretId, after)
    }
    return { fresh, idle }
  }
}
