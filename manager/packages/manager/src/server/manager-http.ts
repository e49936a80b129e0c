import type { Server } from 'node:http'
import type { Http2SecureServer } from 'node:http2'
import type { NodeHttp } from '@leastwise/peer'

/** The part of a manager that works with the application's own HTTP server. */
export interface ManagerHttp extends NodeHttp {
  /** The normalized option `url`; null if that option is not set. */
  readonly url: string | null
  /**
   * Serves nodes and operators at the path of `url`, until the manager is closed. Nodes and operators run mutual TLS
   * inside a WebSocket, so a proxy cannot read the traffic.
   *
   * The server's own listeners get every other request and upgrade, and none for this path. A second call with the same
   * server does nothing. Close the manager before you wait for `server.close()`, which waits for WebSockets. An HTTP/2
   * server needs `allowHTTP1`. Both sides ping every 20 seconds, and close the connection after 80 seconds without
   * data.
   *
   * A connection that arrives on a public address of this machine is refused, unless you pass
   * `allowPublicAddress: true`. A proxy that connects to a private address needs no option. If a proxy removes a prefix
   * from the path of `url`, the option `origin` has to end with that prefix.
   *
   * @throws ClusterError `ADDRESS_IN_USE` if another manager has this path on the server, `MANAGER_NOT_RUNNING`.
   *
   * @example
   * ```ts
   * import { createServer } from 'node:http'
   * import { openManager } from 'leastwise'
   *
   * const server = createServer((_request, response) => response.end('the application'))
   * const manager = await openManager({ directory: 'manager', url: 'https://app.example/leastwise' })
   * manager.http.attach(server)
   * assert.equal(manager.address, 'https://app.example/leastwise')
   * await manager.close()
   * ```
   */
  readonly attach: (server: Server | Http2SecureServer, options?: { readonly allowPublicAddress?: boolean }) => void
}
