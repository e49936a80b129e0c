// Tells a pool of client connections when to stop reusing one. `hot` holds the current certificate and roots.

import type { TLSSocket } from 'node:tls'
import type { Dialer } from '../renewal/hot-tls-types.ts'

/**
 * Calls `retire` when a client connection must take no more requests, because the identity has changed or the
 * connection is being drained.
 */
export function whenRetired(hot: Dialer, socket: TLSSocket, retire: () => void): void {
  hot.finishWith(socket, retire)
  // `hot.follow` calls `swap` after each change of the identity. It returns the function that unsubscribes, and that
  // function runs when the socket closes.
  socket.once('close', hot.follow({ swap: retire }))
}
