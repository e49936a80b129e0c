// Serves gRPC behind our own TLS server. That server checks each peer, and then hands the connection to
// `@grpc/grpc-js`. This file also finds the connection of a gRPC call, so that a handler can ask for its peer.
//
// `hot` holds the current certificate, and asks old connections to close after a renewal. An injector is the object
// through which gRPC takes a connection from outside.

import type { ServerHttp2Session } from 'node:http2'
import { createServer, type Server, type TLSSocket, type TlsOptions } from 'node:tls'
import { checkHasProperty, FUNCTION, OBJECT, readOptions } from '@leastwise/base'
import { drainSession } from '../connections/drain-session.ts'
import { hideKeyOf, onCertificateRead, sessionOf } from '../connections/private-fields.ts'
import type { HotTls } from '../renewal/hot-tls-types.ts'

/** The methods of a connection injector of `@grpc/grpc-js` that {@link serveGrpc} needs. */
export interface GrpcInjector {
  injectConnection: (connection: TLSSocket) => void
  /** Stops accepting connections, and closes the open ones when their calls have ended. */
  destroy: () => void
}

/** The part of a `@grpc/grpc-js` server that this package uses. */
export interface GrpcServer {
  createConnectionInjector: (credentials: never) => GrpcInjector
}

/** The part of the module `@grpc/grpc-js` that servers use. Pass the whole module. */
export interface GrpcServerModule {
  readonly ServerCredentials: { readonly createInsecure: () => unknown }
}

/** A call, as a `@grpc/grpc-js` server passes it to its handlers. */
export interface GrpcCall {
  getAuthContext: () => { readonly sslPeerCertificate?: { readonly fingerprint256: string } | undefined }
  getPeer?: () => string
}

/** The connections by the certificate objects that they have returned. A gRPC call has that object, and no socket. */
const socketsByCertificate = new WeakMap<object, TLSSocket>()

/**
 * The open connections whose certificate TLS has refused, by the peer's address. gRPC hides such a certificate. An
 * address is not unique, but it only selects the reason for a refusal: no check accepts one of these connections.
 */
const untrustedSocketsByAddress = new Map<string, TLSSocket>()

function rememberSocket(socket: TLSSocket): void {
  if (socket.authorized) {
    onCertificateRead(socket, (certificate) => socketsByCertificate.set(certificate, socket))
    return
  }
  const address = `${socket.remoteAddress}:${socket.remotePort}`
  untrustedSocketsByAddress.set(address, socket)
  socket.once('close', () => untrustedSocketsByAddress.delete(address))
}

/**
 * Returns the connection of a gRPC call, for example for {@link peerOf}. Returns `null` if the call has ended, or if
 * its connection came from neither {@link serveGrpc} nor {@link createGrpcServer}.
 */
export function socketOfGrpcCall(call: GrpcCall): TLSSocket | null {
  const certificate = call.getAuthContext().sslPeerCertificate
  if (certificate !== undefined) return socketsByCertificate.get(certificate) ?? null
  return untrustedSocketsByAddress.get(call.getPeer?.() ?? '') ?? null
}

/** Passes connections to a gRPC server. */
interface GrpcConnections {
  readonly inject: (socket: TLSSocket) => void
  /** Closes each open connection after its calls have ended. */
  readonly drain: () => void
}

function createGrpcConnections(hot: HotTls, createInjector: () => GrpcInjector): GrpcConnections {
  const finishers = new Set<() => void>()
  return {
    inject: (socket) => {
      if (socket.destroyed) return
      rememberSocket(socket)
      // Each connection gets its own injector, because an injector cannot drain only one of its connections.
      const injector = createInjector()
      const finish = (): void => {
        if (finishers.delete(finish)) injector.destroy()
      }
      finishers.add(finish)
      injector.injectConnection(socket)
      socket.once('close', finish)
      // `hot` calls this function when it wants the connection to close after its calls, as after a renewal.
      hot.finishWith(socket, () => {
        // `finish` would refuse the calls in transit. gRPC repeats a refused call only once, maybe at a server that
        // drains too. So the session is drained directly, if it can be found.
        const session = sessionOf(socket)
        if (session === undefined) finish()
        else drainSession(session as ServerHttp2Session)
      })
    },
    drain: () => {
      for (const finish of finishers) finish()
    },
  }
}

/**
 * Passes the connections of a `node:tls` server to a server of `@grpc/grpc-js`. So each peer is checked before gRPC
 * gets the connection.
 *
 * @param server - A server with {@link HotTls.serverOptions}, which may already be listening. This function calls
 *   `hot.serve` for it.
 * @param createInjector - Returns a new connection injector of the gRPC server. Use insecure credentials, because the
 *   connection already has TLS. It is called once for each connection.
 * @returns A function that detaches the server, and drains its connections. Call it when the server closes.
 */
export function serveGrpc(hot: HotTls, server: Server, createInjector: () => GrpcInjector): () => void {
  const { inject, drain } = createGrpcConnections(hot, createInjector)
  server.on('secureConnection', inject)
  const detachServer = hot.serve(server)
  return () => {
    server.off('secureConnection', inject)
    detachServer()
    drain()
  }
}

// An endless stream must not block a shutdown. Docker kills a process 10 seconds after its stop signal.
// Limit: time for which `serveGrpc` delays the callback of `tryShutdown`. Beyond it: the calls go on.
const SHUTDOWN_WAIT_MS = 5000

interface GrpcShutdown {
  tryShutdown?: (done: (error?: Error) => void) => void
  forceShutdown?: () => void
}

/** Waits until these connections have closed, or the time is over. */
async function waitForClose(sockets: readonly TLSSocket[]): Promise<void> {
  const closed = Promise.all(sockets.map(async (socket) => await new Promise((done) => socket.once('close', done))))
  let timer: NodeJS.Timeout | undefined
  await Promise.race([closed, new Promise((done) => (timer = setTimeout(done, SHUTDOWN_WAIT_MS)))])
  clearTimeout(timer)
}

/**
 * Applies the shutdown of a gRPC server to the connections of `server`. gRPC closes injected connections itself, but
 * does not wait for their calls, and goes on to accept new ones. So this refuses new connections from then on, and lets
 * the callback of `tryShutdown` wait until the open ones have closed. The application still closes `server`, because a
 * second `close` would give it an error.
 */
function followShutdown(service: GrpcShutdown, server: Server): void {
  const { tryShutdown, forceShutdown } = service
  if (tryShutdown === undefined || forceShutdown === undefined) return
  const openSockets = new Set<TLSSocket>()
  let isShutDown = false
  // A server that listens again accepts connections again.
  server.on('listening', () => {
    isShutDown = false
  })
  server.on('secureConnection', (socket) => {
    if (isShutDown) socket.destroy()
    else openSockets.add(socket.once('close', () => openSockets.delete(socket)))
  })
  service.tryShutdown = (done) => {
    isShutDown = true
    const closed = waitForClose([...openSockets])
    tryShutdown.call(service, (error) => void closed.then(() => done(error)))
  }
  service.forceShutdown = () => {
    isShutDown = true
    forceShutdown.call(service)
  }
}

/**
 * Creates a `node:tls` server that passes its connections to a server of `@grpc/grpc-js`. Its `close` also drains the
 * connections.
 *
 * @param call - The name of the calling method, for error messages.
 * @param tls - The server's `options`, and a function that returns the {@link HotTls} that serves the server.
 * @throws TypeError if `grpc` is not the module, or `service` is not one of its servers.
 */
export function createGrpcServer(
  call: string,
  grpc: GrpcServerModule,
  service: GrpcServer,
  tls: { readonly options: TlsOptions; readonly serve: (server: Server) => HotTls },
): Server {
  checkHasProperty(call, 'the module @grpc/grpc-js itself', grpc, 'ServerCredentials')
  checkHasProperty(call, 'a server of gRPC', service, 'createConnectionInjector')
  const { options, serve } = readOptions(call, tls, { options: OBJECT, serve: FUNCTION })
  const server = createServer({ ...options, ALPNProtocols: ['h2'] })
  // Node stores the private key in a property of the server, where a log could print it.
  hideKeyOf(server)
  // The gRPC credentials are "insecure" because the socket already has TLS.
  const { inject, drain } = createGrpcConnections(serve(server), () =>
    service.createConnectionInjector(grpc.ServerCredentials.createInsecure() as never),
  )
  // The shutdown of gRPC does not wait for injected connections by itself, and goes on to accept new ones.
  followShutdown(service as object, server)
  let isClosing = false
  server.on('listening', () => {
    isClosing = false
  })
  server.on('secureConnection', (socket) => {
    inject(socket)
    // The handshake began before `close`.
    if (isClosing) drain()
  })
  const close = server.close.bind(server)
  // gRPC clients keep their connections open, so `close` would wait for them without the drain.
  server.close = (closed) => {
    isClosing = true
    drain()
    return close(closed)
  }
  return server
}
