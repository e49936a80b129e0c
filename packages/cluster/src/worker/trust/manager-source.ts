import type { NodeCredentials } from '@leastwise/swarm'
import { type LinkOptions, type ManagerLink, openManagerLink, readMetadata } from '@leastwise/swarm/node'
import { type MetadataSource, TrustError } from '@leastwise/trust'
import { asError } from '../../errors.ts'

/** What a node needs to ask its managers for what its operators have signed. */
export interface AskManagers extends LinkOptions {
  /** Joins first, if the node has not. */
  readonly credentials: () => Promise<NodeCredentials>
  readonly managers: () => readonly string[]
}

/** Managers as a source. */
export interface ManagerSource extends MetadataSource {
  /** Closes the connection. The next manager is asked next, so that none keeps news back for long. */
  readonly turn: () => void
}

/**
 * Reads from any manager whom the CA vouches for, also from one for whom the operators have not signed: a node whose metadata has expired believes
 * nobody, and needs news all the more.
 */
export function managerSource(
  { credentials, managers, openLink = openManagerLink }: AskManagers,
  signal: AbortSignal,
): ManagerSource {
  let next = 0
  let link: ManagerLink | null = null
  const turn = (): void => {
    link?.[Symbol.dispose]()
    link = null
    next += 1
  }
  signal.addEventListener('abort', turn, { once: true })
  return {
    turn,
    fetch: async (name, maxBytes) => {
      const identity = await credentials()
      const addresses = managers()
      let failure: unknown
      for (const _ of addresses) {
        signal.throwIfAborted()
        try {
          link ??= openLink(addresses[next % addresses.length] ?? '', { kind: 'identity', credentials: identity })
          return await readMetadata(link, { name, maxBytes, signal })
        } catch (error) {
          failure = error
          turn()
        }
      }
      throw new TrustError('SOURCE_UNREACHABLE', asError(failure).message, { cause: failure })
    },
  }
}
