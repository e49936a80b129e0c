import { isIPv6, type Socket } from 'node:net'
import type { RenewalRoom } from './renewal-room.ts'

/** Limits on the number of connections. */
export interface ConnectionCountLimits {
  readonly maxConnections: number
  /** The connection limit for one address. Only connections whose peer is not authenticated yet are counted. */
  readonly maxConnectionsPerAddress: number
  /** The connection limit for one authenticated peer. */
  readonly maxConnectionsPerPeer: number
}

/** Tracks which peer holds which connections. */
export interface ConnectionSlots {
  /** Admits a connection whose peer is not authenticated yet. Returns false if a limit refuses the connection. */
  readonly take: (socket: Socket) => boolean
  /**
   * Records that the peer of this connection is authenticated. The connection now counts against that peer's limit.
   * Returns false if a limit has closed the connection.
   */
  readonly assign: (end: ConnectionEndpoints, peer: string) => boolean
  readonly sockets: () => Iterable<Socket>
}

/**
 * Called for each connection that is refused or closed because of a limit. `peer` is null if it is not authenticated
 * yet.
 */
export type OnLimitReached = (address: string, peer: string | null) => void

/** Identifies a connection by its local and remote endpoints. A TLS socket has the same endpoints as its TCP socket. */
export type ConnectionEndpoints = Pick<Socket, 'localPort' | 'remoteAddress' | 'remotePort'>

/**
 * The limit on unauthenticated connections from all addresses together. If the limit for one address is higher, that
 * higher limit applies instead.
 */
// Limit: callers that are not known yet, from all addresses.
// Allowed: `MAX_UNAUTHENTICATED_CONNECTIONS`, or the number for one address if that is more.
// Beyond it: `CONNECTIONS_TOO_MANY`: one of them is disconnected.
export const MAX_UNAUTHENTICATED_CONNECTIONS = 2048

/**
 * Returns the /64 network of an IPv6 address, because one host controls that whole network. Other addresses are
 * returned unchanged.
 */
export function addressGroupOf(address: string): string {
  if (!isIPv6(address) || address.startsWith('::ffff:')) return address
  const [before = [], after = []] = address.split('::').map((part) => part.split(':').filter((group) => group !== ''))
  const zeros = Array.from({ length: 8 - before.length - after.length }, () => '0')
  return [...before, ...zeros, ...after].slice(0, 4).join(':')
}

/** One counted connection. */
export interface ConnectionSlot {
  readonly socket: Socket
  readonly end: string
  readonly address: string
  peer: string | null
  /** Removes the connection from the group in which it is counted. */
  leave: () => void
}

/** A string that is the same for a TCP connection and for the TLS socket on it. */
export const connectionKey = ({ localPort = 0, remoteAddress = '', remotePort = 0 }: ConnectionEndpoints): string =>
  `${localPort} ${remoteAddress} ${remotePort}`

/** The connections of each address or peer, the oldest first. */
type SlotGroups = Map<string, Set<ConnectionSlot>>

function addSlotToGroup(shares: SlotGroups, name: string, slot: ConnectionSlot): Set<ConnectionSlot> {
  const share = shares.get(name) ?? new Set<ConnectionSlot>()
  shares.set(name, share.add(slot))
  slot.leave = () => {
    share.delete(slot)
    if (share.size === 0) shares.delete(name)
  }
  return share
}

/**
 * Divides the connections of a server among its peers, so that no peer can use up the connections of the others.
 *
 * Unauthenticated connections are counted by address. At a limit, one unauthenticated connection is closed to admit the
 * new connection. The closed connection belongs to the same address or, if the server is full, to the address with the
 * most connections. Among that address's connections, the one of median age is closed. Older connections can thus
 * finish their handshakes when thousands of nodes reconnect at once. Newer connections have time for a handshake, so
 * silent connections cannot block them.
 *
 * Each authenticated peer has its own limit, even if many peers share one address. At that limit the peer's oldest
 * connection is closed.
 *
 * @param room - Lets the server exceed `maxConnections` for renewals. Without it, a full server refuses everybody.
 */
export function createConnectionSlots(
  limits: ConnectionCountLimits,
  onLimitReached: OnLimitReached = () => undefined,
  room?: RenewalRoom<ConnectionSlot>,
): ConnectionSlots {
  const maxUnknownPeers = Math.max(MAX_UNAUTHENTICATED_CONNECTIONS, limits.maxConnectionsPerAddress)
  const slots = new Map<string, ConnectionSlot>()
  const unknownPeers: SlotGroups = new Map()
  const known: SlotGroups = new Map()

  const forget = (slot: ConnectionSlot): void => {
    slot.leave()
    room?.leave(slot)
    if (slots.get(slot.end) === slot) slots.delete(slot.end)
  }
  /**
   * Closes one connection of a group. `older` is the connection's index, where 0 is the oldest connection. Returns
   * false if the group has no connection at that index.
   */
  const closeAt = (share: Iterable<ConnectionSlot>, older: number): boolean => {
    let left = older
    for (const slot of share) {
      left -= 1
      if (left >= 0) continue
      forget(slot)
      onLimitReached(slot.address, slot.peer)
      slot.socket.destroy()
      return true
    }
    return false
  }

  return {
    take: (socket) => {
      const address = socket.remoteAddress ?? ''
      const network = addressGroupOf(address)
      const own = unknownPeers.get(network) ?? new Set<ConnectionSlot>()
      let unknown = 0
      let most = own
      for (const share of unknownPeers.values()) {
        unknown += share.size
        if (share.size > most.size) most = share
      }
      // Only the handshake shows whether the caller is a member that renews.
      const hasRoom = slots.size < limits.maxConnections || unknown < (room?.handshakes() ?? 0)
      const isFull = unknown >= maxUnknownPeers || !hasRoom
      if (own.size >= limits.maxConnectionsPerAddress) closeAt(own, own.size >> 1)
      else if (isFull && !closeAt(most, most.size >> 1)) {
        onLimitReached(address, null)
        return false
      }
      const slot: ConnectionSlot = { socket, end: connectionKey(socket), address, peer: null, leave: () => undefined }
      slots.set(slot.end, slot)
      addSlotToGroup(unknownPeers, network, slot)
      socket.once('close', () => {
        forget(slot)
      })
      return true
    },
    assign: (far, peer) => {
      const slot = slots.get(connectionKey(far))
      if (slot === undefined) return true
      slot.leave()
      slot.peer = peer
      const own = addSlotToGroup(known, peer, slot)
      if (own.size > limits.maxConnectionsPerPeer) closeAt(own, 0)
      const excess = room?.enter(slot, peer) ?? null
      if (excess !== null) closeAt([excess], 0)
      return excess !== slot
    },
    sockets: () => [...slots.values()].map(({ socket }) => socket),
  }
}
