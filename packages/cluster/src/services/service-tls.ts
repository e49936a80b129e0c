import type { IncomingMessage } from 'node:http'
import type { Agent } from 'node:https'
import { Server, TLSSocket, type TlsOptions } from 'node:tls'
import type { Role } from '@leastwise/identity'
import type {
  AlpnProtocol,
  ClosableDispatcher,
  Connector,
  DialSettings,
  GrpcChannel,
  GrpcModule,
  HotAgentOptions,
  HotGrpcOptions,
  HotTls,
  TlsIdentity,
} from '@leastwise/identity/node'
import { contextSettingsOf } from '@leastwise/identity/node'
import type { PeerRefused } from '../contract/events.ts'
import { asError, ClusterError, codeOf } from '../errors.ts'
import { tell } from '../events/listener.ts'
import { checkArgument, knownOptions } from '../system/options.ts'
import { createServiceClients } from './service-clients.ts'
import {
  createServiceConnections,
  type Door,
  type Peer,
  type Refuse,
  type ServiceConnections,
  viewOf,
} from './service-connections.ts'
import { createGrpcService, type GrpcCall, type GrpcServer, type GrpcServerModule } from './service-grpc.ts'

export type { Peer }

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
  /** Called for each refused caller, each failed handshake, and each connection that was cut because its peer lost its rights. */
  readonly onRefused?: (refusal: Refusal) => void
}

/** A connection by its socket or by what came over it, such as a request. */
export type Connection = Pick<IncomingMessage, 'socket'> | TLSSocket

/** Mutual TLS between the services of a cluster, under the identity of this manager or node. */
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

/** {@link ServiceTls}, and what its owner tells it. */
export interface OwnedServiceTls extends Pick<ServiceConnections, 'end' | 'recheck' | 'update'> {
  readonly tls: ServiceTls
}

const OVER_HTTPS: readonly AlpnProtocol[] = ['http/1.1']

/** The servers that {@link ServiceTls.serve} has opened, for whichever identity. */
const openServers = new WeakSet<Server>()
const forgottenServers = new WeakSet<Server>()

/** Node asks this in each handshake, before it looks for a certificate. It is how a server is seen that nobody has opened. */
function warnIfForgotten(this: unknown, _name: string, done: (error: null) => void): void {
  const { server } = this as { readonly server?: Server }
  if (server !== undefined && !openServers.has(server) && !forgottenServers.has(server)) {
    forgottenServers.add(server)
    process.emitWarning('A server with tls.serverOptions answers nobody until tls.serve(server, { admit }) is called.')
  }
  done(null)
}

/** OpenSSL puts addresses and source lines into its messages; its `reason` is the part for people. */
const handshakeFailure = (error: Error & { readonly reason?: string }): Error =>
  Object.assign(new Error(`the TLS handshake failed: ${error.reason ?? error.message}`), { code: codeOf(error) })

/** Throws unless the host's `admit` returns `true`. */
function askHost(admit: Admission['admit'], peer: Peer | null): void {
  let answer: unknown
  try {
    answer = admit(peer)
  } catch (error) {
    if (error instanceof Error) throw error
  }
  // A rejection without a handler would end the process.
  Promise.resolve(answer).catch(() => undefined)
  if (answer !== true) throw new ClusterError('PEER_NOT_ADMITTED', 'the service does not let this peer in')
}

export function createServiceTls(
  first: TlsIdentity,
  { door, announce }: { readonly door: Door; readonly announce: (refused: PeerRefused) => void },
): OwnedServiceTls {
  const connections = createServiceConnections(first, door)
  const refusing =
    (onRefused: (refusal: Refusal) => void = () => undefined): Refuse =>
    (error, address, found) => {
      const [peer, code] = [viewOf(found), codeOf(error) ?? 'INTERNAL']
      announce({ event: 'peer-refused', code, from: address, ...peer })
      tell(onRefused, { peer, address, code, reason: asError(error).message })
    }

  const own = {
    // Without a certificate, which comes with `serve`: a server that is forgotten there answers nobody.
    serverOptions: (protocols: readonly AlpnProtocol[] = OVER_HTTPS): TlsOptions => {
      checkArgument('tls.serverOptions', 'protocols', protocols, 'a list of texts')
      return {
        requestCert: true,
        rejectUnauthorized: false,
        ALPNProtocols: [...protocols],
        SNICallback: warnIfForgotten,
      }
    },
    serve: (server: Server, options: Admission): HotTls => {
      const { admit, onRefused } = knownOptions('tls.serve', options, { admit: 'a function', onRefused: 'a function?' })
      if (!(server instanceof Server))
        throw new TypeError('tls.serve: server has to be one of node:tls, node:https or node:http2')
      if (openServers.has(server)) throw new TypeError('tls.serve was called for this server already')
      const refused = refusing(onRefused)
      const guarded = connections.guardedBy((peer) => {
        askHost(admit, viewOf(peer))
      }, refused)
      const leave = guarded.serve(server)
      openServers.add(server)
      const failed = (error: Error, socket: TLSSocket): void => {
        // Whoever only looks whether the port is open goes away by himself.
        if (codeOf(error) !== 'ECONNRESET') refused(handshakeFailure(error), socket.remoteAddress ?? '', null)
      }
      server.on('tlsClientError', failed)
      server.once('close', () => {
        leave()
        server.off('tlsClientError', failed)
        openServers.delete(server)
        // If it listens again, nobody looks at its connections: so it has no certificate either.
        server.setSecureContext(contextSettingsOf(server))
      })
      return guarded.hot
    },
    peerOf: (connection: Connection): Peer | null =>
      connections.peerOn(connection instanceof TLSSocket ? connection : connection.socket),
  }
  const { serveGrpc, peerOf } = createGrpcService(own)
  const tls: ServiceTls = {
    ...own,
    serve: (server, options) => {
      own.serve(server, options)
    },
    ...createServiceClients((check) => connections.guardedBy(check, refusing()).hot, connections.ended),
    serveGrpc,
    peerOf: (connection) => {
      checkArgument('tls.peerOf', 'connection', connection, 'an object')
      return 'getAuthContext' in connection ? peerOf(connection) : own.peerOf(connection)
    },
  }
  const { update, recheck, end } = connections
  return { tls, update, recheck, end }
}
