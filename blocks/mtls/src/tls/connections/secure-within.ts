// The time limit for the TLS handshake of a client.

import type { TLSSocket } from 'node:tls'
import { LONGEST_TIMER_MS } from '@leastwise/base/node/clock.ts'

/**
 * Destroys the socket with `ETIMEDOUT` if its TLS handshake is not complete within `limitMs`. Node has no such timeout
 * for clients. So a server that accepts the connection and stays silent would block its requests for ever.
 */
export function secureWithin(limitMs: number, socket: TLSSocket): TLSSocket {
  const timeOut = (): void => {
    socket.destroy(Object.assign(new Error(`no TLS handshake within ${limitMs} ms`), { code: 'ETIMEDOUT' }))
  }
  const timer = setTimeout(timeOut, Math.min(limitMs, LONGEST_TIMER_MS)).unref()
  const stopTimer = (): void => {
    clearTimeout(timer)
  }
  return socket.once('secureConnect', stopTimer).once('close', stopTimer)
}
