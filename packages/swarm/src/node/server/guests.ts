import { constants, type IncomingHttpHeaders } from 'node:http2'
import type { TLSSocket } from 'node:tls'
import type { Authorizer, PeerIdentity } from '@leastwise/identity'
import { systemClock } from '@leastwise/identity/node'
import { formatManagerAddress } from '../../agent/address.ts'
import { SwarmError } from '../../errors.ts'
import { nowAndThen } from '../agent/now-and-then.ts'
import type { CallStream } from '../http2/call-stream.ts'
import type { ServerLimits } from '../limits.ts'
import { createCallHandler } from './adapter.ts'
import { createPeerShares, type PeerShare } from './peer-share.ts'
import { createPlaces, networkOf, type Places } from './places.ts'
import type { ServedSession, SwarmServerOptions } from './server-options.ts'
import { createTurns } from './turns.ts'

/** A node needs two, and for some seconds four when it renews its certificate. */
// Limit (Connections to a manager): connections of one node | $ | `CONNECTIONS_TOO_MANY`: the oldest is closed
export const MAX_CONNECTIONS_PER_NODE = 16

/** The shortest time between two `CONNECTIONS_TOO_MANY` reports for one address or node, in milliseconds. */
const CROWDED_PAUSE_MS = 60_000

/** The peer of a connection, and its resource share. */
export interface Guest extends ServedSession {
  /** The id of an authorized node. Null for an anonymous caller, and for a node that was removed. */
  readonly member: string | null
  readonly share: PeerShare
  readonly reached: string
  /** The name of the queue in which its calls wait. */
  readonly line: string
}

/** A connection of either HTTP/2 implementation. */
export interface Connection {
  readonly close: () => void
  readonly destroy: () => void
}

/** All peers that are connected to one server. */
export interface Guests extends Pick<Places, 'sockets' | 'take'> {
  /**
   * Identifies the peer. Returns null, and closes the connection, if the peer is refused. Otherwise call `enter` next.
   */
  readonly identify: (socket: TLSSocket) => Guest | null
  readonly enter: (connection: Connection, guest: Guest) => void
  readonly leave: (connection: Connection, guest: Guest) => void
  /** Queues a call, and answers it in its turn. */
  readonly receive: (connection: Connection, guest: Guest, call: CallStream, headers: IncomingHttpHeaders) => void
  readonly recheck: () => readonly PeerIdentity[]
  readonly sessions: () => readonly ServedSession[]
  readonly connections: () => Iterable<Connection>
}

const permits = (authorize: Authorizer, peer: PeerIdentity): boolean => {
  try {
    authorize(peer)
    return true
  } catch {
    return false
  }
}

export function createGuests(options: SwarmServerOptions, limits: ServerLimits): Guests {
  const { routes, identify, authorize, onRefused } = options
  const served = new Map<Connection, Guest>()
  const shares = createPeerShares(limits.maxStreamsPerConnection)
  const isTold = nowAndThen(CROWDED_PAUSE_MS, systemClock.now)
  const places = createPlaces({ ...limits, maxConnectionsPerPeer: MAX_CONNECTIONS_PER_NODE }, (address, nodeId) => {
    if (!isTold(nodeId ?? address)) return
    const error = new SwarmError(
      'CONNECTIONS_TOO_MANY',
      'there is no place for this connection; see who has so many, or raise the limits of the server',
    )
    onRefused?.({ address, error, ...(nodeId === null ? {} : { nodeId }) })
  })
  const inTurn = createTurns()
  const handle = createCallHandler({ routes, maxCallMs: limits.maxCallMs })

  return {
    take: places.take,
    sockets: places.sockets,
    identify: (socket) => {
      const address = socket.remoteAddress ?? ''
      let peer: PeerIdentity | null
      try {
        peer = identify(socket)
      } catch (error) {
        socket.destroy()
        onRefused?.({ address, error })
        return null
      }
      // A removed node still has a certificate, but gets only the share of an anonymous caller.
      const member = peer !== null && permits(authorize, peer) ? peer.nodeId : null
      if (member !== null) places.assign(socket, member)
      return {
        ...{ peer, address, member, share: shares.enter(member), line: member ?? networkOf(address) },
        reached: formatManagerAddress({
          host: (socket.localAddress ?? '').replace(/^::ffff:(?=[\d.]+$)/, ''),
          port: socket.localPort ?? 0,
        }),
      }
    },
    enter: (connection, guest) => {
      served.set(connection, guest)
    },
    leave: (connection, guest) => {
      served.delete(connection)
      shares.leave(guest.member)
    },
    receive: (connection, guest, call, headers) => {
      if (!guest.share.begin()) {
        call.close(constants.NGHTTP2_REFUSED_STREAM)
        return
      }
      call.whenOver(guest.share.end)
      const leaveLine = inTurn(guest.line, () => {
        call.onChange = null
        // The peer may have been disconnected while the call waited.
        if (served.get(connection) === guest && !call.isOver) handle(call, headers, guest)
      })
      // A call that was reset frees its share at once, so the share alone would not limit the length of the queue.
      call.onChange = () => {
        if (call.isOver) leaveLine()
      }
    },
    recheck: () => {
      const cut: PeerIdentity[] = []
      for (const [connection, { peer }] of served) {
        if (peer === null || permits(authorize, peer)) continue
        cut.push(peer)
        // Remove it at once, so that a queued call is not handled.
        served.delete(connection)
        // Deferred, like every reset of streams: this code may run while input of the same peer is being processed.
        setImmediate(() => {
          connection.destroy()
        })
      }
      return cut
    },
    sessions: () => [...served.values()].map(({ peer, address }) => ({ peer, address })),
    connections: () => served.keys(),
  }
}
