import type { TLSSocket } from 'node:tls'
import { LONGEST_TIMER_MS } from '@leastwise/base/node'

/**
 * Ends a connection that is not secure in time, with the system's code for that, `ETIMEDOUT`. Nothing else does when the other end takes it and says nothing: Node
 * waits for the handshake for ever, and so would every request that is to go over this connection.
 */
export function secureWithin(limitMs: number, socket: TLSSocket): TLSSocket {
  const end = (): void => {
    socket.destroy(Object.assign(new Error(`no TLS handshake within ${limitMs} ms`), { code: 'ETIMEDOUT' }))
  }
  const late = setTimeout(end, Math.min(limitMs, LONGEST_TIMER_MS)).unref()
  const settled = (): void => {
    clearTimeout(late)
  }
  return socket.once('secureConnect', settled).once('close', settled)
}
