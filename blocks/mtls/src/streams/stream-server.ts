// Lets a TLS server accept an application's own streams, such as WebSockets, in place of TCP connections.
//
// A tunnel wraps such a stream, and has the addresses that a server expects of a socket.

import type { Duplex } from 'node:stream'
import type { Server, TLSSocket } from 'node:tls'
import { closeTunnels, copyTunnelAddresses, findTunnelOfSocket, toAcceptedTunnel } from './accepted-tunnel.ts'
import { isDuplex, StreamTunnel } from './stream-tunnel.ts'

/** Passes the application's streams to a TLS server, which does not have to listen on a port. */
export interface StreamServer {
  /**
   * Serves one stream, and destroys it at its end. After `close`, it destroys the stream at once.
   *
   * @param address - Names the caller in limits and events. The default is the stream's `remoteAddress`, or `stream`.
   * @param onSecure - Called after the handshake, when the server has identified the caller.
   */
  readonly accept: (stream: Duplex, address?: string, onSecure?: (socket: TLSSocket) => void) => void
  /** Destroys the streams that are still open after `graceMs` milliseconds. */
  readonly close: (options: { readonly graceMs: number }) => Promise<void>
}

/** Creates the manager's side of {@link openStreamTunnel}. `createServer` is called for the first stream. */
export function createStreamServer(createServer: () => Server): StreamServer {
  const tunnels = new Set<Duplex>()
  const taken = new WeakSet<Duplex>()
  const onSecureByTunnel = new WeakMap<object, (socket: TLSSocket) => void>()
  // A TCP connection has no tunnel. The lookup then uses the socket itself, which finds no callback.
  const openServer = (): Server =>
    createServer()
      .prependListener('secureConnection', copyTunnelAddresses)
      .on('secureConnection', (socket) => onSecureByTunnel.get(findTunnelOfSocket(socket) ?? socket)?.(socket))
  let server: Server | undefined
  let isClosed = false
  return {
    accept: (stream, address, onSecure) => {
      if (!isDuplex(stream)) throw new TypeError('accept: this is not a stream; give a Duplex of node:stream')
      if (taken.has(stream)) throw new TypeError('accept: this stream was accepted before; give each stream once')
      taken.add(stream)
      const streamAddress: unknown = Reflect.get(stream, 'remoteAddress')
      const remoteAddress = address ?? (typeof streamAddress === 'string' ? streamAddress : 'stream')
      // The URL is empty, because only a tunnel that was opened by an HTTP request has one.
      const tunnel = toAcceptedTunnel(new StreamTunnel(), '', { remoteAddress })
      if (isClosed) tunnel.destroy()
      else {
        tunnels.add(tunnel.once('close', () => tunnels.delete(tunnel)))
        if (onSecure !== undefined) onSecureByTunnel.set(tunnel, onSecure)
        server ??= openServer()
        // Node starts the TLS handshake on any stream that comes with this event.
        server.emit('connection', tunnel)
      }
      // The tunnel now owns the stream. After `close`, the destroyed tunnel destroys it too.
      tunnel.carry(stream)
    },
    close: async ({ graceMs }) => {
      isClosed = true
      await closeTunnels(tunnels, graceMs)
    },
  }
}
