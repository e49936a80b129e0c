import { isIPv6, type Socket } from 'node:net'

/** Limits on the number of connections. */
export interface PlaceLimits {
  readonly maxConnections: number
  /** Counts only connections whose peer is not known yet. */
  readonly maxConnectionsPerAddress: number
  /** The limit for one known peer. */
  readonly maxConnectionsPerPeer: number
}

/** Tracks which peer holds which connections. */
export interface Places {
  /** Admits a connection whose peer is not known yet. Returns false if the limits leave no room for it. */
  readonly take: (socket: Socket) => boolean
  /** Records that the peer of this connection is authenticated. The connection now counts against that peer's limit. */
  readonly assign: (end: ConnectionEnd, peer: string) => void
  readonly sockets: () => Iterable<Socket>
}

/**
 * Called for each connection that is refused or closed because of a limit. `peer` is null if it is not authenticated
 * yet.
 */
export type OnCrowded = (address: string, peer: string | null) => void

/** Identifies a connection by both its ends. A TLS socket has the same values as its TCP socket. */
export type ConnectionEnd = Pick<Socket, 'localPort' | 'remoteAddress' | 'remotePort'>

/** The limit on connections of unknown peers, from all addresses. A higher limit for one address overrides it. */
// Limit (Connections to a manager): callers that are not known yet, from all addresses | $, or the number for one address if that is more | `CONNECTIONS_TOO_MANY`: one of them is disconnected
export const MAX_STRANGERS = 2048

/** Returns the /64 network of an IPv6 address, because one host controls all of it. Other addresses are unchanged. */
export function networkOf(address: string): string {
  if (!isIPv6(address) || address.startsWith('::ffff:')) return address
  const [before = [], after = []] = address.split('::').map((part) => part.split(':').filter((group) => group !== ''))
  const zeros = Array.from({ length: 8 - before.length - after.length }, () => '0')
  return [...before, ...zeros, ...after].slice(0, 4).join(':')
}

interface Place {
  readonly socket: Socket
  readonly end: string
  readonly address: string
  peer: string | null
  /** Removes the connection from the group in which it is counted. */
  leave: () => void
}

/** A string that is the same for a TCP connection and for the TLS socket on it. */
export const endOf = ({ localPort = 0, remoteAddress = '', remotePort = 0 }: ConnectionEnd): string =>
  `${localPort} ${remoteAddress} ${remotePort}`

/** The connections of each address or peer, the oldest first. */
type Shares = Map<string, Set<Place>>

function enter(shares: Shares, name: string, place: Place): Set<Place> {
  const share = shares.get(name) ?? new Set<Place>()
  shares.set(name, share.add(place))
  place.leave = () => {
    share.delete(place)
    if (share.size === 0) shares.delete(name)
  }
  return share
}

/**
 * Divides the connections of a server among its peers, so that no peer can crowd out the others.
 *
 * Unknown peers are counted by address. At a limit, one of their connections is closed to admit a new one. It comes
 * from the same address or, if the server is full, from the address with the most connections. The connection of median
 * age is chosen. Older connections can thus finish when thousands of nodes reconnect at once. Newer connections have
 * time for a handshake, so silent connections cannot block them.
 *
 * Each known peer has its own limit, even if many peers share one address. At that limit its oldest connection is
 * closed.
 */
export function createPlaces(limits: PlaceLimits, onCrowded: OnCrowded = () => undefined): Places {
  const maxStrangers = Math.max(MAX_STRANGERS, limits.maxConnectionsPerAddress)
  const places = new Map<string, Place>()
  const strangers: Shares = new Map()
  const known: Shares = new Map()

  const forget = (place: Place): void => {
    place.leave()
    if (places.get(place.end) === place) places.delete(place.end)
  }
  /** Closes the connection at index `older` of a group, counted from the oldest. Returns false if there is none. */
  const giveUp = (share: Iterable<Place>, older: number): boolean => {
    let left = older
    for (const place of share) {
      left -= 1
      if (left >= 0) continue
      forget(place)
      onCrowded(place.address, place.peer)
      place.socket.destroy()
      return true
    }
    return false
  }

  return {
    take: (socket) => {
      const address = socket.remoteAddress ?? ''
      const network = networkOf(address)
      const own = strangers.get(network) ?? new Set<Place>()
      let unknown = 0
      let most = own
      for (const share of strangers.values()) {
        unknown += share.size
        if (share.size > most.size) most = share
      }
      const isFull = unknown >= maxStrangers || places.size >= limits.maxConnections
      if (own.size >= limits.maxConnectionsPerAddress) giveUp(own, own.size >> 1)
      else if (isFull && !giveUp(most, most.size >> 1)) {
        onCrowded(address, null)
        return false
      }
      const place: Place = { socket, end: endOf(socket), address, peer: null, leave: () => undefined }
      places.set(place.end, place)
      enter(strangers, network, place)
      socket.once('close', () => {
        forget(place)
      })
      return true
    },
    assign: (far, peer) => {
      const place = places.get(endOf(far))
      if (place === undefined) return
      place.leave()
      place.peer = peer
      const own = enter(known, peer, place)
      if (own.size > limits.maxConnectionsPerPeer) giveUp(own, 0)
    },
    sockets: () => [...places.values()].map(({ socket }) => socket),
  }
}
