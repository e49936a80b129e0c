import type { Socket } from 'node:net'
import { keepAlive } from '@leastwise/base/node'

/**
 * The idle time before TCP keep-alive probes the peer, in milliseconds. The connection closes if the peer does not
 * answer for ten seconds. The idle time is shorter than the few minutes after which firewalls and load balancers drop
 * an idle connection.
 */
const KEEP_ALIVE_MS = 30_000

/**
 * Enables TCP keep-alive, which closes a connection whose peer has disappeared: after a power loss, or because a
 * firewall dropped the connection.
 *
 * A manager sends nothing on some connections. Without keep-alive, the manager would keep the connections of dead nodes
 * forever, up to its connection limit. Also, a node may send heartbeats on a new connection while its streams stay on
 * an old connection. The node would then not notice that the old connection is dead, and would receive no more tasks.
 * HTTP/2 pings are not used, because gRPC servers may disconnect a client that pings often.
 */
export function enableKeepAlive<Connection extends Socket>(connection: Connection): Connection {
  return keepAlive(connection, KEEP_ALIVE_MS)
}
