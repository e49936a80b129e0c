import type { TLSSocket } from 'node:tls'
import type { HotTls } from '../hot-tls.ts'

/** Calls back when a client's connection is to take no more requests: the identity changed, or the connection drains. */
export function whenRetired(hot: HotTls, socket: TLSSocket, retire: () => void): void {
  hot.finishWith(socket, retire)
  socket.once('close', hot.follow({ swap: retire }))
}
