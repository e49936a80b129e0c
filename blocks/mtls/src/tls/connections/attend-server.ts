// Watches the connections of an application's server, so that each can be closed gracefully after a certificate has
// changed. It also keeps two kinds of bad request from ending the process: a reset stream, and an invalid host name.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { IncomingHttpHeaders, ServerHttp2Session } from 'node:http2'
import type { Duplex } from 'node:stream'
import type { Server, TLSSocket } from 'node:tls'
import { drainSession } from './drain-session.ts'

/** The callbacks through which {@link attendServer} reports the connections of a server. */
export interface Attendance {
  /**
   * Called once for each connection, before the server handles it. Returns false if it has refused and destroyed the
   * connection.
   */
  readonly arrived: (socket: TLSSocket) => boolean
  /** Registers the function that closes this connection after its requests. A later call replaces it. */
  readonly finishWith: (socket: TLSSocket, finish: () => void) => void
}

/**
 * Reports each connection of a server, and registers a function that closes the connection gracefully.
 *
 * An HTTP/2 session gets a GOAWAY frame. An HTTP/1 connection is closed after its next response. An idle HTTP/1
 * connection stays open until the server's keep-alive timeout, because closing it at once could lose a request in
 * transit. The application has to handle other protocols.
 *
 * @returns A function that removes the listeners from the server.
 */
export function attendServer(server: Server, { arrived, finishWith }: Attendance): () => void {
  const seenSockets = new WeakSet<TLSSocket>()
  const drainingSockets = new WeakSet<Duplex>()
  // The latest response of each connection. A draining connection without a response closes after its first response.
  const responses = new WeakMap<Duplex, ServerResponse>()
  let latestSocket: TLSSocket | null = null

  const onConnection = (socket: TLSSocket): void => {
    // A server that accepts clients without ALPN emits `secureConnection` again for the same socket.
    if (seenSockets.has(socket)) return
    seenSockets.add(socket)
    latestSocket = arrived(socket) ? socket : null
    if (latestSocket === null) return
    finishWith(socket, () => {
      drainingSockets.add(socket)
      const response = responses.get(socket)
      if (response !== undefined) closeAfter(response)
    })
  }
  // Node emits `session` during `secureConnection`, so the session belongs to the latest socket. `session.socket`
  // cannot be used, because it is only a proxy.
  const onSession = (session: ServerHttp2Session): void => {
    session.prependListener('stream', (stream, headers) => {
      // A client may reset any stream. Without a listener, that error would end the process.
      stream.on('error', () => undefined)
      mendHost(headers, ':authority')
    })
    if (latestSocket === null) return
    finishWith(latestSocket, () => {
      drainSession(session)
    })
  }
  const onRequest = (request: IncomingMessage, response: ServerResponse): void => {
    if (request.httpVersionMajor !== 1) return
    const { socket, headers } = request
    mendHost(headers, 'host')
    responses.set(socket, response)
    if (drainingSockets.has(socket)) closeAfter(response)
  }

  server.prependListener('secureConnection', onConnection)
  server.on('session', onSession)
  // Any listener for `request` makes an HTTP/2 server handle every stream through the compatibility API. The
  // application may use the event `stream` instead. So `onRequest` is added only when the application adds its own
  // listener for `request`.
  const onListener = (event: string | symbol): void => {
    if (event !== 'request') return
    server.off('newListener', onListener)
    server.prependListener('request', onRequest)
  }
  if (server.listenerCount('request') > 0) server.prependListener('request', onRequest)
  else server.on('newListener', onListener)
  return () => {
    server.off('secureConnection', onConnection)
    server.off('session', onSession)
    server.off('newListener', onListener)
    server.off('request', onRequest)
  }
}

/**
 * Replaces a missing or invalid host name in the headers with `host.invalid`. Libraries build a URL from that name, and
 * their error would end the process.
 */
function mendHost(headers: IncomingHttpHeaders, name: ':authority' | 'host'): void {
  const host = headers[name] ?? headers.host ?? ''
  if (!URL.canParse(`https://${host}`)) headers[name] = 'host.invalid'
}

/** Closes the connection after this response (`Connection: close`). It has no effect if the headers were sent. */
const closeAfter = (response: ServerResponse): void => {
  if (!response.headersSent) response.shouldKeepAlive = false
}
