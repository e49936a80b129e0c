// Some releases of Node discard the issuer certificates that a client has sent, just before `secureConnection`. In a
// root rotation, only those issuers lead from a certificate of the new root to the root that a server still trusts. So
// this file reads them earlier, and `shown-by.ts` keeps them.

import type { Server, TLSSocket } from 'node:tls'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { readClientChain } from './shown-by.ts'

/** Keeps the chains that clients send, for the path validation. Each call is idempotent. */
export interface ClientChains {
  /** Takes a socket during its handshake. */
  readonly watchSocket: (socket: TLSSocket) => void
  /** Only the event `keylog` gives every socket during its handshake; see docs/contributing/audit.md. */
  readonly watchServer: (server: Server) => void
}

export function keepClientChains(roots: () => readonly Certificate[]): ClientChains {
  const watched = new WeakSet<TLSSocket>()
  const watchSocket: ClientChains['watchSocket'] = (socket) => {
    if (watched.has(socket)) return
    watched.add(socket)
    // Node emits `secure` just before `secureConnection`. With only one root, the chain can be read more quickly.
    const onlyRoot = (): Certificate | undefined => (roots().length === 1 ? roots()[0] : undefined)
    socket.prependOnceListener('secure', () => readClientChain(socket, onlyRoot()))
  }
  function onKeyLine(this: Server, line: Buffer, socket: TLSSocket): void {
    // The line has a session key, so it is wiped, unless the application logs it with a listener or with
    // `--tls-keylog`.
    if (this.listenerCount('keylog') === 1 && socket.listenerCount('keylog') <= 1) line.fill(0)
    watchSocket(socket)
  }
  return {
    watchSocket,
    watchServer: (server) => void server.off('keylog', onKeyLine).prependListener('keylog', onKeyLine),
  }
}
