// The types of `hot-tls.ts`. TLS is called hot if its certificate and roots can be replaced while servers and clients
// run.

import type { Duplex } from 'node:stream'
import type { ConnectionOptions, SecureContextOptions, TLSSocket, TlsOptions } from 'node:tls'
import type { DialSettings } from '../options/stock-settings.ts'
import type { AlpnProtocol, ManagerServerName, TlsIdentity } from '../options/tls-options.ts'
import type { ManagerTrust } from '../peers/manager-check.ts'
import type { DrainOptions, DrainReport } from './drain-old-connections.ts'

/** A server of `node:tls`, `node:https` or `node:http2`, whose certificate can be replaced while it runs. */
export interface SwappableServer {
  setSecureContext: (options: SecureContextOptions) => void
}

/** Options of {@link hotTls}. */
export interface HotTlsOptions {
  /**
   * Called once for every connection, after its handshake and before any use. It should verify the peer with
   * {@link peerOf}, and register the connection in a {@link ConnectionRegistry}, so that an eviction finds it. It
   * admits the peer by returning `true` or nothing. Any other result, or a throw, closes the connection.
   *
   * @param side - Whether this process is the server or the client of the connection.
   */
  readonly admit?: (socket: TLSSocket, side: 'server' | 'client') => void
  /** Additional checks that clients apply to a manager's certificate; see {@link ManagerTrust}. */
  readonly managers?: ManagerTrust
  /**
   * The time limit for connecting and for the TLS handshake of an outgoing connection, in milliseconds. The default is
   * 10,000.
   */
  readonly handshakeTimeoutMs?: number
  /**
   * Drains connections without a call of {@link HotTls.drain}. After a new certificate, all connections that use the
   * previous one are asked to close. Each connection is also destroyed when this process's certificate on it expires.
   * From then on, each new connection is refused, and a client gets `IDENTITY_EXPIRED`.
   */
  readonly drains?: boolean
}

/** Options of {@link HotTls.dial}: the server's address, and settings for the connection. */
export interface DialOptions extends DialSettings, Pick<ConnectionOptions, 'host' | 'port' | 'socket'> {
  /** The name that the server's certificate must have. The default is `swarm-manager`. */
  readonly servername?: ManagerServerName
  /** The protocols to offer through ALPN. The default is only HTTP/2. */
  readonly protocols?: readonly AlpnProtocol[]
  /** The time limit for the handshake in milliseconds. The default is {@link HotTlsOptions.handshakeTimeoutMs}. */
  readonly handshakeTimeoutMs?: number
}

/** A pool of client connections that can switch to a new TLS identity. */
export interface SwappablePool {
  /**
   * Sends new requests over new connections from now on. Old connections close at once if they are idle, and otherwise
   * after their requests.
   */
  readonly swap: () => void
}

/**
 * Holds the TLS key, certificate and trusted roots for all servers and clients of a process, and replaces them without
 * a restart. No connection outlives the peer's certificate: it is asked to close some minutes before the expiry, and is
 * destroyed at the expiry.
 */
export interface HotTls {
  readonly identity: TlsIdentity
  /** The number of calls of `update` so far. */
  readonly generation: number
  /** Returns the TLS options for a new server. Pass that server to {@link HotTls.serve}. */
  readonly serverOptions: (protocols?: readonly AlpnProtocol[]) => TlsOptions
  /**
   * Returns the TLS options for one client connection with the current identity. Call it for each connection, or use
   * {@link HotTls.dial}.
   */
  readonly clientOptions: (servername?: ManagerServerName, protocols?: readonly AlpnProtocol[]) => ConnectionOptions
  /**
   * Opens a TLS connection with the current identity, and verifies the server as {@link clientContextOptions} does. The
   * option `admit` is called after the handshake. If it refuses, the connection fails with its error.
   */
  readonly dial: (options: DialOptions) => TLSSocket
  /**
   * Makes `server` present the current identity to each new connection. Its connections are passed to the option
   * `admit`, and are tracked for draining. The server keeps its own settings, such as `minVersion` and `ciphers`.
   *
   * @returns A function that detaches the server. Call it when the server closes.
   * @throws TypeError if `admit` is set, and the server is not derived from the server of `node:tls`.
   */
  readonly serve: (server: SwappableServer) => () => void
  /** Calls `pool.swap` after each change of the identity. Returns a function that unsubscribes. */
  readonly follow: (pool: SwappablePool) => () => void
  /**
   * Registers the function that closes a connection gracefully when it is drained. Use it for protocols other than
   * HTTP, on connections from `serve` or `dial`.
   */
  readonly finishWith: (socket: TLSSocket, finish: () => void) => void
  /** Whether the connection is open and uses the current identity. */
  readonly isCurrent: (connection: Duplex) => boolean
  /**
   * Counts the connections. `open` includes outgoing connections that are still connecting. `former` counts those that
   * use an earlier identity.
   */
  readonly connections: () => { readonly open: number; readonly former: number }
  /**
   * Replaces the identity for all new connections of servers and clients. Open connections keep their identity. If TLS
   * refuses the new identity, nothing changes, and the call throws `PRIVATE_KEY_MALFORMED` or `TLS_IDENTITY_INVALID`.
   */
  readonly update: (identity: TlsIdentity) => void
  /**
   * Closes the connections that use an earlier identity. Each is asked to finish its requests, and is destroyed at the
   * deadline.
   *
   * @returns The numbers of finished and destroyed connections, after the last one has closed.
   * @throws The signal's reason.
   */
  readonly drain: (options: DrainOptions) => Promise<DrainReport>
}

/** The methods of a {@link HotTls} that a pool of client connections needs. */
export type Dialer = Pick<HotTls, 'clientOptions' | 'dial' | 'finishWith' | 'follow'>

/** A {@link HotTls} with additional methods that close single connections. */
export interface OwnedHotTls extends HotTls {
  /** Asks one connection to close after its current requests. */
  readonly finish: (socket: TLSSocket) => void
  /**
   * Destroys one connection. Without `socket`, it destroys all connections, including those that are still connecting.
   * HTTP/1.1 requests fail with `reason`.
   */
  readonly cut: (reason: Error, socket?: TLSSocket) => void
}
