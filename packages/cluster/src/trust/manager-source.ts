import type { NodeCredentials } from '@leastwise/swarm'
import { type LinkOptions, type ManagerLink, openManagerLink, readMetadata } from '@leastwise/swarm/node'
import { type MetadataSource, TrustError } from '@leastwise/trust'
import { asError } from '../errors.ts'

/** The options with which a node fetches the operators' signed metadata from its managers. */
export interface ManagerMetadataSourceOptions extends LinkOptions {
  /** Returns the node's credentials. The node joins first if it has none. */
  readonly credentials: () => Promise<NodeCredentials>
  readonly managers: () => readonly string[]
}

/** A source of signed metadata that reads from the managers. */
export interface ManagerMetadataSource extends MetadataSource {
  /**
   * Closes the connection. The next read uses the next manager, so that a single manager cannot hide metadata updates
   * from the node for long.
   */
  readonly turn: () => void
}

/**
 * Creates a source that reads from any manager that the CA has certified, even if the operators have not signed that
 * manager. A node with expired metadata trusts no manager, but still needs the update.
 */
export function createManagerMetadataSource(
  { credentials, managers, openLink = openManagerLink }: ManagerMetadataSourceOptions,
  signal: AbortSignal,
): ManagerMetadataSource {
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
