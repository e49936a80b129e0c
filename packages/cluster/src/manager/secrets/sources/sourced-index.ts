import { secretCatalogue, touchedSecrets } from '@leastwise/secrets'
import type { ClusterState } from '../../state/cluster-state.ts'
import { findSourcedSecret, type SourcedSecret } from './sourced-secrets.ts'

/**
 * The secrets whose values come from a source, by id. The next call of the index function modifies these maps in place.
 */
export interface SourcedSecrets {
  readonly all: ReadonlyMap<string, SourcedSecret>
  /** The secrets that were not created for a single task. */
  readonly named: ReadonlyMap<string, SourcedSecret>
  /** The secrets in `named` that are restricted to zones or services. */
  readonly limited: ReadonlyMap<string, SourcedSecret>
}

/** Returns the secrets that come from a source. The cost of a call depends on the changes since the previous call. */
export type SourcedSecretIndex = (state: Pick<ClusterState, 'secrets'>) => SourcedSecrets

export function createSourcedSecretIndex(): SourcedSecretIndex {
  const all = new Map<string, SourcedSecret>()
  const named = new Map<string, SourcedSecret>()
  const limited = new Map<string, SourcedSecret>()
  let before = secretCatalogue.initial
  return (state) => {
    for (const id of touchedSecrets(before, state.secrets)) {
      const secret = findSourcedSecret(state, id)
      if (secret === null) for (const secrets of [all, named, limited]) secrets.delete(id)
      else all.set(id, secret)
      if (secret?.taskId !== null) continue
      named.set(id, secret)
      if (secret.zones !== undefined || secret.services !== undefined) limited.set(id, secret)
    }
    before = state.secrets
    return { all, named, limited }
  }
}
