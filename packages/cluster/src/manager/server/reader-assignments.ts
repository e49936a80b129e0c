import { type AssignedSecret, validValuesOf } from '@leastwise/secrets'
import { idForReader } from '../../contract/grantee.ts'
import { differencesOf, emptySharedMap, lookUp, type SharedMap } from '../../storage/shared-map.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { entriesOf, isReading, type NodeReader } from '../state/parts/grant-book.ts'

const NO_READERS = emptySharedMap<NodeReader>()

/** Tracks the values that were sent to a node because it reads them without a task. */
export class ReaderValues {
  #readers: SharedMap<NodeReader> = NO_READERS
  /** For each secret, the versions by the ids under which they were sent. */
  readonly #sent = new Map<string, ReadonlyMap<string, number | undefined>>()

  /**
   * Returns the values to send and the ids to remove.
   *
   * @param changed - The secrets that have a new value.
   */
  look(
    { grants, secrets }: ClusterState,
    nodeId: string,
    changed: readonly string[],
  ): { readonly fresh: readonly AssignedSecret[]; readonly idle: readonly string[] } {
    const readers = entriesOf(grants.readersByNode, nodeId)
    const differing = [...differencesOf(this.#readers, readers)].map(({ key }) => key)
    this.#readers = readers
    const fresh: AssignedSecret[] = []
    const idle: string[] = []
    for (const secretId of new Set([...differing, ...changed.filter((id) => this.#sent.has(id))])) {
      const reader = lookUp(readers, secretId)
      const values =
        reader === null || !isReading(reader)
          ? []
          : validValuesOf(secrets, secretId).map((one) => ({ ...one, id: idForReader(reader.readerId, one.id) }))
      const before = this.#sent.get(secretId)
      const after = new Map(values.map(({ id, valueVersion }) => [id, valueVersion]))
      // A large set is sent in parts. The previous value goes first, so that the node has it without a gap.
      fresh.push(...values.filter(({ id, valueVersion }) => before?.get(id) !== valueVersion).reverse())
      idle.push(...[...(before?.keys() ?? [])].filter((id) => !after.has(id)))
      if (after.size === 0) this.#sent.delete(secretId)
      else this.#sent.set(secretId, after)
    }
    return { fresh, idle }
  }
}
