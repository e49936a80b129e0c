// Waits for the outcome of a client's TLS handshake. The checks of the server run inside that handshake.

import type { TLSSocket } from 'node:tls'
import { IdentityError } from '@leastwise/identity/errors.ts'

/**
 * Calls `callback` once: with `null` when the TLS handshake and the peer checks have succeeded, or with the error if
 * the connection fails first.
 */
export function whenAdmitted(socket: TLSSocket, callback: (error: Error | null) => void): void {
  let hasSettled = false
  const settle = (error: Error | null): void => {
    if (!hasSettled) callback(error)
    hasSettled = true
  }
  socket.once('secureConnect', () => {
    settle(null)
  })
  socket.on('error', settle)
  // A connection can be destroyed without an error.
  socket.once('close', () => {
    settle(
      new IdentityError(
        'PEER_DISCONNECTED',
        'the connection ended before the peer was admitted; see why it was refused, or connect again',
      ),
    )
  })
}
