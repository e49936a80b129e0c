import { isIPv6, type Socket } from 'node:net'

/** How many connections there may be. */
export interface PlaceLimits {
  readonly maxConnections: number
  /** Of peers that are not known yet. */
  readonly maxConnectionsPerAddress: number
  /** Of one that is known. */
  readonly maxConnectionsPerPeer: number
}

/** Who holds which connections. */
export interface Places {
  /** Takes a connection in whose peer is not known yet. False when there is no place for it. */
  readonly take: (socket: Socket) => boolean
  /** The peer of the connection from this end has proven who it is: from here on the connection counts among its own. */
  readonly assign: (end: ConnectionEnd, peer: string) => void
  readonly sockets: () => Iterable<Socket>
}

/** Told of each connection for which there was no place, also of one that had it. `peer` is null as long as nobody has proven who he is. */
export type OnCrowded = (address: string, peer: string | null) => void

/** Both ends of a connection; TLS shows them as the connection below does. */
export type ConnectionEnd = Pick<Socket, 'localPort' | 'remoteAddress' | 'remotePort'>

/** Most connections of peers that are not known yet, from all addresses; more when a single one may have more. */
// Limit (Connections to a manager): callers that are not known yet, from all addresses | $, or the number for one address if that is more | `CONNECTIONS_TOO_MANY`: one makes room
export const MAX_STRANGERS = 2048

/** Of an IPv6 address the network of 64 bits: whoever has one address of it has all of them. */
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
  /** Takes it out of those among which it counts. */
  leave: () => void
}

/** A string that is the same for a TCP connection and for the TLS socket on it. */
export const endOf = ({ localPort = 0, remoteAddress = '', remotePort = 0 }: ConnectionEnd): string =>
  `${localPort} ${remoteAddress} ${remotePort}`

/** The places of each of those who share, the oldest first. */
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
 * Shares the connections of a server among its peers, so that nobody takes the places of others. Peers that are not known yet count by address, and one of them
 * makes room for a new one: of its own address, or of the one that has most when all places are taken. That is the one in the middle by age. Those before it are
 * served undisturbed when thousands of nodes come back at once, and silent ones keep nobody out, because newer ones have the time for a handshake.
 * Known peers have places of their own, however many stand behind one address, and give up their oldest connection for a new one.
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
  /** Ends the connection that so many of the same peer are older than. */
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
