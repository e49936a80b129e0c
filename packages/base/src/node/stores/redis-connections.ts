// Notices that a Redis client has lost a connection. `ioredis` and a sentinel of `redis` then send a command again, and
// do not tell its caller.

/** The members of a client that show its connections. */
export interface ConnectedClient {
  /** The connection of `ioredis`. It is replaced at each reconnect. */
  readonly stream?: unknown
  /** A cluster of `ioredis` has a client for each server, and drops one that has lost its connection. */
  readonly nodes?: (role: 'master') => readonly ConnectedClient[]
  /** Only a sentinel of `redis` has it. */
  readonly getMasterNode?: unknown
  readonly on?: (event: string, listener: (event: { readonly type: string }) => void) => unknown
}

/** A sentinel of `redis` hides its connections. Each entry stands for the present one, and is replaced at its loss. */
const sentinelConnections = new WeakMap<ConnectedClient, object>()

function connectionOfSentinel(sentinel: ConnectedClient): unknown {
  if (!sentinelConnections.has(sentinel)) {
    sentinelConnections.set(sentinel, {})
    const noteLoss = ({ type }: { readonly type: string }): void => {
      // The other types concern a replica or a sentinel, which get no append.
      if (type.startsWith('MASTER')) sentinelConnections.set(sentinel, {})
    }
    sentinel.on?.('client-error', noteLoss)
    sentinel.on?.('topology-change', noteLoss)
  }
  return sentinelConnections.get(sentinel)
}

/** Returns undefined unless the client is a cluster. In a wrapper or a mock, `nodes` may be anything. */
function primariesOf(client: ConnectedClient): readonly ConnectedClient[] | undefined {
  try {
    const servers: unknown = client.nodes?.('master')
    // An unhandled rejection would end the process.
    if (servers instanceof Promise) servers.catch(() => undefined)
    return Array.isArray(servers) ? (servers as ConnectedClient[]) : undefined
  } catch {
    return undefined
  }
}

/** Returns values that stay the same for as long as the client keeps its connections to the primaries. */
function connectionsOf(client: ConnectedClient): readonly unknown[] {
  if (client.getMasterNode !== undefined) return [connectionOfSentinel(client)]
  const servers = primariesOf(client)
  if (servers === undefined) return [client.stream]
  // The client of a server has no `stream` before its first command, so that client counts too.
  return servers.flatMap((server) => [server, server.stream])
}

/** Returns a function that tells whether the client has lost a connection to a primary since this call. */
export function watchConnections(client: ConnectedClient): () => boolean {
  const earlier = connectionsOf(client).filter((connection) => connection !== undefined)
  return () => {
    const present = new Set(connectionsOf(client))
    return earlier.some((connection) => !present.has(connection))
  }
}
