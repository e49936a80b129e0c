// Specification: limits of a connection
// - timeouts: The time for the TLS handshake runs from the arrival of the connection, and pauses while the connection
//   waits in the manager's queue. Only requests and answers end a quiet time; pings and settings do not.
// - header blocks: A header block has at most 16 frames and 64 KiB on the wire. TLS is never renegotiated.
// - operators: The port for operators has the same times for the handshake and the first call. A caller there that is
//   no operator is refused at its first request, or after 16 KiB.
// - streams: A node has one stream each of assignments, evictions and subscriptions. A newer stream ends the older one.
// - keep-alive: TCP keep-alive checks a connection that is silent for 30 s. Only a stream of the application gets
//   HTTP/2 pings.

/** The limits that one server applies to its callers. Each limit can be changed, but not switched off. */
export interface ServerLimits {
  /**
   * The limit on open calls for one connection, and for one node over all its connections. A node needs four streams
   * and a few unary calls.
   */
  readonly maxStreamsPerConnection: number
  /**
   * The limit on connections, and so on connected nodes. Renewals and their handshakes have room above this limit: each
   * a quarter of it, but at least 64 connections.
   */
  readonly maxConnections: number
  /** The limit on unauthenticated connections from one address. Connections of nodes are not counted. */
  readonly maxConnectionsPerAddress: number
  /**
   * Time from the arrival of a connection to the end of its TLS handshake, in milliseconds. A wait in the server's queue
   * of handshakes does not count.
   */
  readonly handshakeTimeoutMs: number
  /** The time that a connection may stay open before its first call, in milliseconds. */
  readonly firstCallTimeoutMs: number
  /**
   * The time that a connection without a client certificate may be idle, in milliseconds. A joining node polls every 5
   * s. Only requests and answers reset this time. Pings do not.
   */
  readonly anonymousIdleMs: number
  /** The size limit for the header list of one call, in bytes. */
  readonly maxHeaderBytes: number
  /** The longest timeout that a caller may set for a call, in milliseconds. */
  readonly maxCallMs: number
}

/** The defaults allow a thousand nodes on a small machine, and keep unauthenticated callers from filling its memory. */
export const DEFAULT_SERVER_LIMITS: ServerLimits = {
  // Limit: open calls of a node. Beyond it: the call is refused.
  maxStreamsPerConnection: 64,
  // Limit: connected nodes. Allowed: `maxConnections`, or `manager --max-connections`. Beyond it:
  // `CONNECTIONS_TOO_MANY`: further nodes renew, but get `MANAGER_UNREACHABLE` for a session or a join, and hold up a
  // root rotation.
  maxConnections: 10_000,
  // Limit: callers that are not known yet, from one address.
  // Allowed: `maxConnectionsPerAddress`, or `--max-connections-per-address`.
  // Beyond it: `CONNECTIONS_TOO_MANY`: one of them is disconnected.
  maxConnectionsPerAddress: 1024,
  // Limit: TLS handshake. Allowed: `handshakeTimeoutMs`, without its wait at an overloaded manager.
  // Beyond it: the connection is closed.
  handshakeTimeoutMs: 10_000,
  // Limit: time until the first call. Beyond it: the connection is closed.
  firstCallTimeoutMs: 10_000,
  // Limit: quiet time of a caller that is not known yet. Beyond it: the connection is closed.
  anonymousIdleMs: 60_000,
  // Limit: header list of a call. Beyond it: the call is refused.
  maxHeaderBytes: 16_384,
  maxCallMs: 3_600_000,
}
