import { setMaxListeners } from 'node:events'
import { checkHasProperty } from '@leastwise/base'
import type { ManagerComponents } from '../../ports/components.ts'
import type { SecretSource } from '../../sources/secret-source.ts'
import { followSources } from './follow-sources.ts'
import { createSourceClient, type SourceClient } from './source-client.ts'
import { createSourceRestrictions, type SourceRestrictions } from './source-limits.ts'
import { createExternalSecretIndex } from './sourced-index.ts'
import { createStaleSecretTracker, type StaleSecret } from './staleness.ts'
import { createStoredValueReader } from './stored-values.ts'
import { createValueFetcher, type ValueFetcher } from './take-values.ts'

/** The secret sources of a manager, by the names that the application has chosen. */
export type SourcesByName = Readonly<Record<string, SecretSource>>

/** The sources of secret values that are stored outside the cluster. A location is named `SOURCE:PATH`. */
export interface ExternalSources extends ValueFetcher, Pick<SourceRestrictions, 'copiesOf' | 'reachFor'> {
  /** Returns the secrets that currently cannot be updated from their source, sorted by name. */
  readonly stale: () => readonly StaleSecret[]
  /** Whether the values of a path are leased. The manager revokes a lease when it removes the secret. */
  readonly isLeased: (from: string) => boolean
  /** Keeps secrets in sync with their sources until the manager stops. */
  readonly follow: () => Promise<void>
}

/** @throws TypeError for an invalid source or source name. */
export function checkSources(sources: SourcesByName): void {
  for (const [name, source] of Object.entries(sources)) {
    if (!/^[a-z][a-z0-9-]{0,31}$/i.test(name))
      throw new TypeError('openManager: the name of a source is a letter, and then up to 31 letters, digits and dashes')
    const isLeasing = 'lease' in Object(source)
    for (const member of isLeasing ? ['renew', 'revoke'] : ['read'])
      checkHasProperty('openManager', 'as sources what vaultSource and the like return', source, member)
  }
}

/**
 * Creates the manager's access to its external secret sources.
 *
 * @param stopped - Aborts every request to a source.
 */
export function createExternalSources(
  sources: SourcesByName,
  parts: Pick<ManagerComponents, 'announce' | 'now' | 'sleep' | 'store'>,
  stopped: AbortSignal,
): ExternalSources {
  // Each running request to a source adds an abort listener. So a separate signal without a listener limit is used.
  const stop = new AbortController()
  const { signal } = stop
  setMaxListeners(0, signal)
  const end = (): void => {
    stop.abort(stopped.reason)
  }
  if (stopped.aborted) end()
  else stopped.addEventListener('abort', end, { once: true })

  // A source object that was given under two names gets only one client.
  const clients = new Map<SecretSource, SourceClient>()
  const byName = new Map<string, SourceClient>()
  for (const [name, source] of Object.entries(sources)) {
    const client = clients.get(source) ?? createSourceClient(name, source, parts, signal)
    clients.set(source, client)
    byName.set(name, client)
  }
  const clientOf = (from: string): SourceClient | null =>
    byName.get(from.slice(0, Math.max(from.indexOf(':'), 0))) ?? null

  const base = { ...parts, clientOf, index: createExternalSecretIndex() }
  const shared = { ...base, limits: createSourceRestrictions(base), staleness: createStaleSecretTracker(base) }
  const options = { ...shared, stored: createStoredValueReader(shared, signal), clients: [...clients.values()] }
  return {
    ...createValueFetcher(options),
    copiesOf: shared.limits.copiesOf,
    reachFor: shared.limits.reachFor,
    isLeased: (from) => clientOf(from)?.kind === 'leasing',
    stale: shared.staleness.list,
    follow: async () => {
      await followSources(options, signal)
    },
  }
}
