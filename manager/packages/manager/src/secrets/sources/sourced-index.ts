import { secretCatalogue } from '@leastwise/secrets/catalogue/catalogue.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { touchedSecrets } from '../../state/secrets/touched-secrets.ts'
import { type ExternalSecret, findExternalSecret } from './sourced-secrets.ts'

/**
 * The secrets whose values come from a source, by id. The next call of the {@link ExternalSecretIndex} modifies these
 * maps in place.
 */
export interface ExternalSecrets {
  readonly all: ReadonlyMap<string, ExternalSecret>
  /** The secrets that were not created for a single task. */
  readonly named: ReadonlyMap<string, ExternalSecret>
  /** The secrets in `named` that are restricted to zones or services. */
  readonly limited: ReadonlyMap<string, ExternalSecret>
}

/** Returns the secrets that come from a source. The cost of a call depends on the changes since the previous call. */
export type ExternalSecretIndex = (state: Pick<ClusterState, 'secrets'>) => ExternalSecrets

export function createExternalSecretIndex(): ExternalSecretIndex {
  const all = new Map<string, ExternalSecret>()
  const named = new Map<string, ExternalSecret>()
  const limited = new Map<string, ExternalSecret>()
  let before = secretCatalogue.initial
  return (state) => {
    for (const id of touchedSecrets(before, state.secrets)) {
      const secret = findExternalSecret(state, id)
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
