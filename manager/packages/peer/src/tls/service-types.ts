import type { IncomingMessage } from 'node:http'
import type { Agent } from 'node:https'
import type { Server, TLSSocket, TlsOptions } from 'node:tls'
import type { Role } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { HotAgentOptions } from '@leastwise/mtls/tls/clients/hot-agent.ts'
import type { ClosableDispatcher } from '@leastwise/mtls/tls/clients/hot-dispatcher.ts'
import type { GrpcChannel, GrpcModule, HotGrpcOptions } from '@leastwise/mtls/tls/clients/hot-grpc.ts'
import type { DispatcherOptions, UndiciModule } from '@leastwise/mtls/tls/clients/undici-agents.ts'
import type { AlpnProtocol } from '@leastwise/mtls/tls/options/tls-options.ts'
import type { GrpcCall, GrpcServer, GrpcServerModule } from '@leastwise/mtls/tls/servers/grpc-server.ts'
import type { Peer } from './service-connections.ts'

/** A refused connection, with the reason. */
export interface Refusal {
  /** The node; `null` if the peer was not authenticated as a node of this cluster. */
  readonly peer: Peer | null
  /** The peer's IP address. */
  readonly address: string
  readonly code: string
  /** A readable description of `code`. */
  readonly reason: string
}

/**
 * The node that a client wants to call: any worker of a zone, any manager (`{ role: 'manager' }`), or the node with a
 * given id. If the peer has another id than the given one, the request is not sent, and fails with `PEER_WRONG_NODE`.
 */
export type Callee = { readonly zone: string } | { readonly role: Role } | { readonly nodeId: string }

/** Decides who may call a service. */
export interface Admission {
  /**
   * Only `true` admits the caller. Returning a promise or throwing refuses it. The peer is `null` for a caller without
   * a certificate.
   */
  readonly admit: (peer: Peer | null) => boolean
  /**
   * Called for each refused caller, each failed handshake, and each connection that was closed because its peer is no
   * longer authorized. If this callback throws, the error becomes an uncaught exception.
   */
  readonly onRefused?: (refusal: Refusal) => void
}

/** A socket, or an object that has one, such as a request. */
export type Connection = Pick<IncomingMessage, 'socket'> | TLSSocket

/**
 * Mutual TLS between the services of a cluster, under the identity of this manager or node.
 *
 * - **An agent** keeps idle connections for up to 5 seconds, and follows `Keep-Alive` hints. A request has no time
 *   limit unless you give a `timeout`. Options of a request, such as `localAddress` and `lookup`, work. A
 *   `checkServerIdentity` runs in addition to the built-in check, and its request needs a new connection.
 * - **A dispatcher** has all methods and events of an `Agent` of `undici`.
 * - **Fixed settings.** Key, certificate, roots and server name come from the node. TLS is 1.2 or newer, and no session
 *   is resumed. The handshake of an agent may take 10 seconds.
 *
 * An outdated connection drains: it finishes its open requests, and is then closed. How each protocol drains:
 *
 * - **HTTP/1.1** drains with `Connection: close` in the next response. Do not set that header yourself.
 * - **HTTP/2 and gRPC** drain with a GOAWAY frame. A client of `node:http2` opens a new session when `session.closed`
 *   is true. A request that the client sends before the frame arrives is refused with `NGHTTP2_REFUSED_STREAM` before
 *   the server acts on it. The server sends the frame during a pause in the traffic, so this is rare. Send such a
 *   request again; gRPC does so by itself. A dispatcher changes to a new connection before the frame is sent.
 * - **Long-lived streams,** such as WebSockets or plain `node:tls`, stay open until the certificate of either side
 *   expires. The client must then reconnect.
 */
export interface ServiceTls {
  /**
   * Returns the options for a new server of `node:tls`, `node:https` or `node:http2`. The server accepts no caller
   * until {@link ServiceTls.serve} is called.
   *
   * @param protocols - The ALPN protocols. The default is `['http/1.1']`.
   */
  readonly serverOptions: (protocols?: readonly AlpnProtocol[]) => TlsOptions
  /**
   * Opens the server to callers for which `admit` returns `true`. An invalid certificate, such as that of an evicted
   * node, is refused before `admit` is called. If a certificate becomes invalid later, its connection is closed. The
   * server keeps its settings, such as `minVersion`.
   *
   * @throws TypeError if `serve` was already called for this server.
   *
   * @example
   * ```ts
   * import { once } from 'node:events'
   * import { createServer, get } from 'node:https'
   * import type { AddressInfo } from 'node:net'
   * import { text } from 'node:stream/consumers'
   *
   * const server = createServer(manager.tls.serverOptions(), (request, response) => {
   *   response.end(`hello ${manager.tls.peerOf(request)?.nodeId}`)
   * })
   * manager.tls.serve(server, { admit: (peer) => peer !== null && peer.role === 'worker' })
   * await once(server.listen(0, '127.0.0.1'), 'listening')
   *
   * const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/`
   * const [response] = await once(get(url, { agent: agent.tls.agent({ role: 'manager' }) }), 'response')
   * assert.equal(await text(response), `hello ${agent.id}`)
   * server.close()
   * ```
   */
  readonly serve: (server: Server, options: Admission) => void
  /**
   * Like {@link ServiceTls.serve}, for a server of `@grpc/grpc-js`. Pass the module itself as `grpc`.
   *
   * @returns A server on which to call `listen`. Its `close` also lets the open calls finish.
   */
  readonly serveGrpc: (grpc: GrpcServerModule, server: GrpcServer, options: Admission) => Server
  /**
   * Returns the node at the other end of a request, a socket or an open gRPC call. Returns `null` for a caller without
   * a certificate, and for a connection that this node or manager has not admitted.
   */
  readonly peerOf: (connection: Connection | GrpcCall) => Peer | null
  /**
   * Returns an agent for `node:https`. If the wrong node answers, the request is not sent, and fails with
   * `PEER_WRONG_ZONE`.
   *
   * @param options - The options of `new Agent`, such as `maxSockets`. With options, each call creates a new agent.
   * Without options, all calls for one callee share one agent. A number, as `map` passes one, is ignored.
   * @throws IdentityError `ZONE_MALFORMED` if `zone` is not a valid zone name, `NODE_ID_MALFORMED` if `nodeId` is not
   * a whole id.
   */
  readonly agent: (callee: Callee, options?: Omit<HotAgentOptions, 'servername'> | number) => Agent
  /**
   * Returns a value for the option `dispatcher` of `fetch` and `request` in `undici`. Pass the module itself as
   * `undici`. If the wrong node answers, those calls throw an error with the cause `PEER_WRONG_ZONE`.
   *
   * @param options - The options of `new undici.Agent`. With options, each call creates a new dispatcher. Without
   * options, all calls for one callee share one dispatcher until it is closed.
   */
  readonly dispatcher: <Dispatcher extends ClosableDispatcher>(
    undici: UndiciModule<Dispatcher>,
    callee: Callee,
    options?: DispatcherOptions,
  ) => Dispatcher
  /**
   * Returns a value for the option `channelOverride` of a `@grpc/grpc-js` client. Pass the module itself as `grpc`. If
   * the wrong node answers, calls end with `UNAVAILABLE`.
   *
   * @param options - The callee, the gRPC `target`, such as `10.0.0.7:8443`, and the options of the `channel`.
   */
  readonly grpcChannel: <Channel extends GrpcChannel>(
    grpc: GrpcModule<Channel>,
    options: Callee & Omit<HotGrpcOptions, 'servername'>,
  ) => Channel
}
