// A TLS connection outlives the check at its handshake. So open connections are tracked here, and those whose peers
// are no longer authorized are closed. An error in the check counts as a refusal.

import { FUNCTION, having, optional, type Rules, readOptions, runAll, runAuthorizer } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import { cutConnection } from './cut-connection.ts'
import { keepPeer } from './keep-peer.ts'

/**
 * A connection that a {@link ConnectionRegistry} can close: a socket of `node:tls`, or a session of `node:http2`. A
 * session is destroyed in a later turn of the event loop, because resetting its streams while Node processes the peer's
 * data could hang the process.
 */
export interface Connection {
  readonly destroyed: boolean
  destroy: () => unknown
  once: (event: 'close', listener: () => void) => unknown
}

/** Options of a {@link ConnectionRegistry}. */
export interface ConnectionRegistryOptions<Peer> {
  /** Returns `true` or nothing for a peer that may stay. Any other result, or a throw, disconnects the peer. */
  readonly authorize: (peer: Peer) => void
  /** Caches that `recheck` clears before it checks the peers, such as a `Map` of earlier decisions. */
  readonly caches?: readonly { readonly clear: () => void }[]
}

const REGISTRY_RULES: Rules<ConnectionRegistryOptions<unknown>> = {
  authorize: FUNCTION,
  caches: optional(having(Symbol.iterator, 'a list of caches')),
}

/**
 * Tracks the open connections of a process with their verified peers, so that it can close those that lose their
 * authorization.
 */
export interface ConnectionRegistry<Peer> {
  /**
   * Tracks a connection with its peer until it closes. If `authorize` refuses the peer, the connection is destroyed at
   * once.
   *
   * @throws The error of `authorize`.
   */
  readonly bind: (connection: Connection, peer: Peer) => void
  /**
   * Clears the caches, authorizes every peer again, and destroys the connections of refused peers with all their
   * streams. Call it when the membership, the evictions or the trusted roots change.
   *
   * @returns The peers that were disconnected, one for each connection.
   */
  readonly recheck: () => readonly Peer[]
  /** The peers of the open connections, one for each connection. */
  readonly peers: () => readonly Peer[]
  readonly size: number
}

const disconnect = (connection: Connection): void => {
  const isHttp2Session = 'goaway' in connection
  if (isHttp2Session)
    setImmediate(() => {
      connection.destroy()
    })
  else cutConnection(connection)
}

/** Creates an empty {@link ConnectionRegistry}. */
export function createConnectionRegistry<Peer = PeerIdentity>(
  options: ConnectionRegistryOptions<Peer>,
): ConnectionRegistry<Peer> {
  const { authorize, caches = [] } = readOptions('createConnectionRegistry', options, REGISTRY_RULES)
  // `readPeer` returns the peer as it was when it connected, even if the application has changed its object since.
  const openConnections = new Map<Connection, readonly [givenPeer: Peer, readPeer: () => Peer]>()
  const mayStay = (peer: Peer): boolean => {
    try {
      runAuthorizer(authorize, peer, IdentityError)
      return true
    } catch {
      return false
    }
  }
  return {
    bind: (connection, peer) => {
      const readPeer = keepPeer(peer)
      try {
        runAuthorizer(authorize, peer, IdentityError)
      } catch (error) {
        disconnect(connection)
        throw error
      }
      if (connection.destroyed) return
      openConnections.set(connection, [peer, readPeer])
      connection.once('close', () => {
        openConnections.delete(connection)
      })
    },
    recheck: () => {
      const disconnectedPeers: Peer[] = []
      const checks = [...openConnections].map(([connection, [givenPeer, readPeer]]) => () => {
        if (!openConnections.has(connection)) return
        const peer = readPeer()
        // If the application has changed its object, both the original peer and the changed one must pass. So such a
        // change can take a right away, but cannot give one.
        if (mayStay(peer) && (peer === givenPeer || mayStay(givenPeer))) return
        disconnectedPeers.push(peer)
        openConnections.delete(connection)
        disconnect(connection)
      })
      // The caches are cleared first, because the authorizer may use one of them.
      const clearings = [...caches].map((cache) => () => cache.clear())
      // `runAll` goes on after an error, so one failure cannot keep another refused peer connected.
      runAll([...clearings, ...checks])
      return disconnectedPeers
    },
    peers: () => [...openConnections.values()].map(([, readPeer]) => readPeer()),
    get size() {
      return openConnections.size
    },
  }
}
