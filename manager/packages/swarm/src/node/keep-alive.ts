import type { Socket } from 'node:net'
import { keepAlive } from '@leastwise/base/node/platform.ts'
import { buildControlFrame, FRAME_TYPE } from './http2/frames.ts'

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

// Limit: silence of a stream of `manager.accept` or `acceptSocket`. Beyond it: the stream is destroyed.
const MAX_SILENCE_MS = 60_000
const SILENCE_CHECKS = 4

/** Pings a silent peer of HTTP/2, and destroys the connection if it stays silent. For a stream that has no TCP keep-alive. */
export function pingWhileSilent(socket: Socket, destroy: () => void): void {
  // Checks are counted, so that a pause of this process does not count as the peer's silence.
  let silentChecks = 0
  const checks = setInterval(() => {
    silentChecks += 1
    if (silentChecks >= SILENCE_CHECKS) destroy()
    else if (silentChecks > 1 && socket.writable) socket.write(buildControlFrame(FRAME_TYPE.ping, 0, 0, 0, 0))
  }, MAX_SILENCE_MS / SILENCE_CHECKS).unref()
  socket.once('close', () => clearInterval(checks))
  socket.on('data', () => {
    silentChecks = 0
  })
}
