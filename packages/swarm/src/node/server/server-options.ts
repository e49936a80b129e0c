import type { TLSSocket } from 'node:tls'
import type { ConnectRouter } from '@connectrpc/connect'
import type { Authorizer, PeerIdentity } from '@leastwise/identity'
import type { dangerouslyExposeManagerToTheInternet } from '@leastwise/identity/node'
import type { ServerLimits } from '../limits.ts'

/** Options of {@link createSwarmServer}. */
export interface SwarmServerOptions {
  /** Usually made by {@link createSwarmRoutes}. */
  readonly routes: (router: ConnectRouter) => void
  /**
   * Proves who is behind a connection, once when it opens; `null` for a caller without a certificate. Throwing cuts the
   * connection. Usually `peerOf` of `@leastwise/identity/node`.
   */
  readonly identify: (socket: TLSSocket) => PeerIdentity | null
  /** The same authorizer as the routes use; {@link SwarmServer.recheck} asks it about every open connection. */
  readonly authorize: Authorizer
  readonly limits?: Partial<ServerLimits>
  /**
   * Told of each connection that `identify` refused, and why, and of those for which there was no place: once a minute for each address or node. The peer itself only sees its connection
   * end. Must not throw.
   */
  readonly onRefused?: (refusal: RefusedConnection) => void
  /**
   * **Danger**: without this, a connection that comes in on a public address of this machine is cut before its first byte, wherever the
   * host lets the server listen. See the symbol.
   */
  readonly [dangerouslyExposeManagerToTheInternet]?: true
}

/** One open connection. */
export interface ServedSession {
  /** `null` for a caller without a certificate. */
  readonly peer: PeerIdentity | null
  readonly address: string
}

/** A connection that was cut because of the certificate it came with, or because there were too many. */
export interface RefusedConnection {
  readonly address: string
  /** Set when it was one of a node that had proven who it is. */
  readonly nodeId?: string
  /** What `identify` threw, or `CONNECTIONS_TOO_MANY`. */
  readonly error: unknown
}
