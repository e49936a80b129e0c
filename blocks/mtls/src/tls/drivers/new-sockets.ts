// Finds the TLS sockets that a driver opens, so that their options can be checked before they carry data. An added
// `checkServerIdentity` would see these options too, but in an agent it would replace the check of a request.

import { createHook } from 'node:async_hooks'
import { subscribe } from 'node:diagnostics_channel'
import { TLSSocket } from 'node:tls'
import { socketOfHandle } from '../connections/private-fields.ts'

/**
 * Calls `listener` with new TLS sockets, at least once each. A socket is still being set up when the runtime shows it, so
 * `listener` gets the next tick.
 *
 * @returns A function to call just before a socket is created. Without it, only sockets that dial are found.
 */
export function watchNewSockets(listener: (socket: TLSSocket) => void): () => void {
  const reportIfSecure = (socket: unknown): void => {
    if (socket instanceof TLSSocket) listener(socket)
  }
  // Bun has only this channel, which does not show TLS that starts on an open socket.
  subscribe('net.client.socket', (message) => {
    process.nextTick(reportIfSecure, (message as { readonly socket: unknown }).socket)
  })
  const hook = createHook({
    trackPromises: false,
    init: (_id, type, _triggerId, handle) => {
      if (type === 'TLSWRAP') process.nextTick(() => reportIfSecure(socketOfHandle(handle)))
    },
  })
  return () => {
    // A hook slows each asynchronous call of the process, so it stays only for this tick.
    hook.enable()
    process.nextTick(() => hook.disable())
  }
}
