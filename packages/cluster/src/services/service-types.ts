import type { IncomingMessage } from 'node:http'
import type { Agent } from 'node:https'
import type { Server, TLSSocket, TlsOptions } from 'node:tls'
import type { Role } from '@leastwise/identity'
import type {
  AlpnProtocol,
  ClosableDispatcher,
  Connector,
  DialSettings,
  GrpcChannel,
  GrpcInjector,
  GrpcModule,
  HotAgentOptions,
  HotGrpcOptions,
} from '@leastwise/identity/node'
import type { Peer } from './service-connections.ts'

/** Why a connection was refused. */
export interface Refusal {
  /** The node; `null` if the other end has not proven to be a node of this cluster. */
  readonly peer: Peer | null
  /** The IP address at the other end. */
  readonly address: string
  readonly code: string
  /** The same in words. */
  readonly reason: string
}

/** What is used of the module `undici`; pass the module itself. */
export interface UndiciModule<Dispatcher> {
  readonly Agent: new (options: { readonly connect: Connector }) => Dispatcher
}

/** Options of an `Agent` of `undici`. `connect` holds settings of TLS and TCP, and no function. */
export interface DispatcherOptions {
  readonly connect?: DialSettings
  readonly [option: string]: unknown
}

/** The node that a client wants to call: a worker of this zone, or `{ role: 'manager' }`. */
export type Callee = { readonly zone: string } | { readonly role: Role }

/** Who may call a service. */
export interface Admission {
  /** Only `true` admits the caller: a promise or a throw refuses it. The peer is `null` for a caller without a certificate. */
  readonly admit: (peer: Peer | null) => boolean
  /** Called for each refused caller, each failed handshake, and each connection that was cut because its peer lost its rights. A throw in it is an uncaught exception. */
  readonly onRefused?: (refusal: Refusal) => void
}

/** A connection by its socket or by what came over it, such as a request. */
export type Connection = Pick<IncomingMessage, 'socket'> | TLSSocket

/**
 * Mutual TLS between the services of a cluster, under the identity of this manager or node.
 *
 * - **An agent** has the defaults of Node's global agent, and heeds `Keep-Alive` hints. Options of a request, such as
 *   `localAddress` and `lookup`, work. A `checkServerIdentity` is asked in addition to our check.
 * - **A dispatcher** has all methods and events of an `Agent` of `undici`.
 * - **Fixed.** Key, certificate, roots and server name come from the node. TLS is 1.2 or newer, and no session is
 *   resumed. The handshake of an agent may take 10 seconds.
 *
 * How each protocol drains:
 *
 * - **HTTP/1.1** drains with `Connection: close` in the next response. Do not set that header yourself.
 * - **HTTP/2 and gRPC** drain with a GOAWAY frame. A client of `node:http2` opens a new session when `session.closed`
 *   is true. A request that crosses the frame is refused with `NGHTTP2_REFUSED_STREAM` before the server acts on it.
 *   The server picks a quiet moment, so this is rare. Send such a request again; gRPC does so by itself. `undici`
 *   with `allowH2` fails its open requests at every GOAWAY frame.
 * - **Streams without an end,** such as WebSockets or plain `node:tls`, stay open until a certificate on them expires.
 *   Their client has to connect again then.
 */
export interface ServiceTls {
  /**
   * For a new server of `node:tls`, `node:https` or `node:http2`. It answers nobody before {@link ServiceTls.serve} was called.
   *
   * @param protocols - What is spoken; `['http/1.1']` unless given.
   */
  readonly serverOptions: (protocols?: readonly AlpnProtocol[]) => TlsOptions
  /**
   * Opens the server to callers for whom `admit` gives `true`. A certificate that is not valid any more, such as that of an evicted node, is refused before
   * `admit` is asked. If that happens later, the connection is cut. The server keeps its settings, such as `minVersion`.
   *
   * @throws TypeError for a server that is open already.
   */
  readonly serve: (server: Server, options: Admission) => void
  /**
   * The same for a server of `@grpc/grpc-js`, with the module itself.
   *
   * @returns A server to `listen` with. Its `close` also lets the calls end that are open.
   */
  readonly serveGrpc: (grpc: GrpcServerModule, server: GrpcServer, options: Admission) => Server
  /**
   * The node at the other end of a request, a socket or an open call of gRPC. `null` for a caller without a certificate, and for a connection that was not
   * admitted here.
   */
  readonly peerOf: (connection: Connection | GrpcCall) => Peer | null
  /**
   * For requests of `node:https`. If another node answers, it does not get the request, which fails with `PEER_WRONG_ZONE`.
   *
   * @param options - Those of `new Agent`, such as `maxSockets`. With options each call makes a new agent. Without, all calls for one callee share one.
   * @throws IdentityError `ZONE_MALFORMED` if the text is not the name of a zone.
   */
  readonly agent: (callee: Callee, options?: Omit<HotAgentOptions, 'servername'>) => Agent
  /**
   * For `fetch` and `request` of `undici`, as their option `dispatcher`, with the module itself. If another node answers, they throw an error with the cause `PEER_WRONG_ZONE`.
   *
   * @param options - Those of `new undici.Agent`. With options each call makes a new dispatcher. Without, all calls for one callee share one until it is closed.
   */
  readonly dispatcher: <Dispatcher extends ClosableDispatcher>(
    undici: UndiciModule<Dispatcher>,
    callee: Callee,
    options?: DispatcherOptions,
  ) => Dispatcher
  /**
   * For clients of `@grpc/grpc-js`, as their option `channelOverride`, with the module itself. If another node answers, calls end with `UNAVAILABLE`.
   *
   * @param options - The callee, the `target` as gRPC takes it, such as `10.0.0.7:8443`, and options of the `channel`.
   */
  readonly grpcChannel: <Channel extends GrpcChannel>(
    grpc: GrpcModule<Channel>,
    options: Callee & Omit<HotGrpcOptions, 'servername'>,
  ) => Channel
}

/** What is used of a server of `@grpc/grpc-js`. */
export interface GrpcServer {
  createConnectionInjector: (credentials: never) => GrpcInjector
}

/** What is used of the module `@grpc/grpc-js` for servers; pass the module itself. */
export interface GrpcServerModule {
  readonly ServerCredentials: { readonly createInsecure: () => unknown }
}

/** A call, as a server of `@grpc/grpc-js` gives it to its handlers. */
export interface GrpcCall {
  getAuthContext: () => { readonly sslPeerCertificate?: { readonly fingerprint256: string } | undefined }
}
