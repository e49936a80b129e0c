import type { TLSSocket } from 'node:tls'
import type { ConnectRouter } from '@connectrpc/connect'
import type { Authorizer } from '@leastwise/identity/verifying/authorizer.ts'
import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import type { dangerouslyExposeManagerToTheInternet } from '@leastwise/mtls/listen-address.ts'
import type { ServerLimits } from '../limits.ts'

/** Options of {@link createSwarmServer}. */
export interface SwarmServerOptions {
  /** The gRPC routes, usually from {@link createSwarmRoutes}. */
  readonly routes: (router: ConnectRouter) => void
  /**
   * Authenticates the peer, once when the connection opens. Returns `null` for a caller without a certificate. If it
   * throws or returns anything else, the connection is closed. Usually `peerOf` of `@leastwise/identity/node`.
   */
  readonly identify: (socket: TLSSocket) => PeerIdentity | null
  /** The same authorizer that the routes use. {@link SwarmServer.recheck} calls it for every open connection. */
  readonly authorize: Authorizer
  readonly limits?: Partial<ServerLimits>
  /**
   * Called for each connection that `identify` refused. Also called for connections over a limit, at most once a minute
   * for each address or node. The peer sees only that its connection closes. Must not throw.
   */
  readonly onRefused?: (refusal: RefusedConnection) => void
  /**
   * **Danger**: allows connections that arrive on a public address of this machine. By default such connections are
   * closed before any byte is read, regardless of the address on which the server listens. See the documentation of
   * this symbol.
   */
  readonly [dangerouslyExposeManagerToTheInternet]?: true
}

/** One open connection. */
export interface ServedSession {
  /** The authenticated peer; `null` for a caller without a certificate. */
  readonly peer: PeerIdentity | null
  readonly address: string
}

/** How near a server is to its limit of connections. */
export interface ConnectionUse {
  /** The connected nodes that count against `maxConnections`. */
  readonly nodes: number
  /** All connections whose handshake is complete. */
  readonly connections: number
  readonly maxConnections: number
}

/** A connection that was closed because of its certificate, or because there were too many connections. */
export interface RefusedConnection {
  readonly address: string
  /** Set if the connection belonged to an authenticated node. */
  readonly nodeId?: string
  /** The error that `identify` threw, or `CONNECTIONS_TOO_MANY`. */
  readonly error: unknown
}
