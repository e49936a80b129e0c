import type { MetadataSource } from '@leastwise/trust'

/** A source that another process of the node has named. */
export interface AddedSource {
  /** The path or the URL. Several processes may name the same one. */
  readonly place: string
  readonly source: MetadataSource
  /** Aborts when that process has ended. */
  readonly signal: AbortSignal
}

/** The sources of one node. None has to be trusted, and the node never returns to older metadata. So the newest counts. */
export interface SourceTurns {
  /** Reads from the source whose turn it is. */
  readonly source: MetadataSource
  readonly add: (added: AddedSource) => void
  /**
   * Calls `refresh` once for each source, also after a failure, and then throws the first failure. The source that was
   * added last comes first, so that no other one keeps its process waiting. Calls must not overlap.
   */
  readonly readEach: (refresh: () => Promise<unknown>) => Promise<void>
}

export function createSourceTurns(own: MetadataSource): SourceTurns {
  let added: readonly AddedSource[] = []
  let current = own
  const listAdded = (): readonly AddedSource[] => (added = added.filter(({ signal }) => !signal.aborted))
  return {
    source: {
      get host() {
        return current.host
      },
      fetch: async (name, maxBytes) => await current.fetch(name, maxBytes),
    } as MetadataSource,
    add: (one) => {
      added = [one, ...listAdded()]
    },
    readEach: async (refresh) => {
      const failures: unknown[] = []
      const others = listAdded().filter((one, at, all) => all.findIndex(({ place }) => place === one.place) === at)
      for (const { source, signal } of [...others, { source: own, signal: null }]) {
        current = source
        await refresh().catch((error: unknown) => signal?.aborted === true || failures.push(error))
      }
      if (failures.length > 0) throw failures[0]
    },
  }
}
