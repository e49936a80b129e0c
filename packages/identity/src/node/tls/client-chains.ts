// Some releases of Node discard a client's issuers just before `secureConnection`. In a root rotation, only these
// lead from a certificate of the new root to the root that a server still trusts. So they are read before.

import type { Server, TLSSocket } from 'node:tls'
import { keepIssuers } from './shown-by.ts'

const watched = new WeakSet<TLSSocket>()

/** Keeps the chain that the client sends in this handshake. */
export function keepClientChain(socket: TLSSocket): void {
  if (watched.has(socket)) return
  watched.add(socket)
  socket.prependOnceListener('secure', () => keepIssuers(socket))
}

function onKeyLine(this: Server, line: Buffer, socket: TLSSocket): void {
  // The line has a session key. The host may log it, with a listener of its own or with `--tls-keylog`.
  if (this.listenerCount('keylog') === 1 && socket.listenerCount('keylog') <= 1) line.fill(0)
  keepClientChain(socket)
}

/** Keeps the chain of each client. Only `keylog` gives every socket during its handshake; see SECURITY.md. */
export function keepClientChains(server: Server): void {
  server.off('keylog', onKeyLine).prependListener('keylog', onKeyLine)
}
