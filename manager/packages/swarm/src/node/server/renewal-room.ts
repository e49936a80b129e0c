/** A node has one connection, and up to this many for a few seconds when it renews its certificate. */
const CONNECTIONS_OF_RENEWAL = 4

/** A renewal needs its spare connections for less than this many milliseconds. */
const RENEWAL_MS = 60_000

/** One node cannot fill the smallest room, because it has at most 16 connections. */
// Limit: connections for renewals, above `--max-connections`.
// Allowed: a quarter of that number, but at least `MIN_ROOM`.
// Beyond it: `CONNECTIONS_TOO_MANY`: one of them is closed, and its node tries again.
const MIN_ROOM = 64
const ROOM_FRACTION = 0.25

/** Decides which members have a place on a server, and keeps room for renewals when all places are taken. */
export interface RenewalRoom<Connection> {
  /** Counts a member's connection. Returns the connection that has to be closed now, which may be the new one. */
  readonly enter: (connection: Connection, member: string) => Connection | null
  /** Does nothing for a connection that is not counted. */
  readonly leave: (connection: Connection) => void
  /** Gives a connected member a place, if one is free. Returns whether the member has a place. */
  readonly claim: (member: string) => boolean
  /** The number of members that have a place. */
  readonly taken: () => number
  /** The number of unauthenticated connections that a full server still accepts. */
  readonly handshakes: () => number
}

interface Member<Connection> {
  readonly name: string
  /** The oldest comes first. */
  readonly connections: Set<Connection>
}

/**
 * A place is the oldest connection of a member, and it is never closed for another member. All other connections of
 * members are spare. They use the free places, and the room above them. A member without a place can thus still renew.
 *
 * When the room is full, a spare connection that no renewal needs is closed. If there is none, the new connection is
 * closed, so that the renewals under way can finish.
 *
 * @param now - Returns the time in milliseconds. Only differences between results are used.
 */
export function createRenewalRoom<Connection>(places: number, now: () => number): RenewalRoom<Connection> {
  const size = Math.max(MIN_ROOM, Math.ceil(places * ROOM_FRACTION))
  const members = new Map<string, Member<Connection>>()
  const owners = new Map<Connection, Member<Connection>>()
  const placed = new Set<Member<Connection>>()
  /** The time at which each spare connection came, the oldest first. */
  const spare = new Map<Connection, number>()

  const keepOldest = ({ connections: [oldest] }: Member<Connection>): void => {
    if (oldest !== undefined) spare.delete(oldest)
  }
  const claim = (name: string): boolean => {
    const member = members.get(name)
    if (member === undefined) return false
    if (!placed.has(member) && placed.size >= places) return false
    placed.add(member)
    keepOldest(member)
    return true
  }
  const findUnneeded = (): Connection | undefined => {
    const longAgo = now() - RENEWAL_MS
    for (const [connection, since] of spare)
      if (since < longAgo || (owners.get(connection)?.connections.size ?? 0) > CONNECTIONS_OF_RENEWAL) return connection
    return undefined
  }

  return {
    claim,
    taken: () => placed.size,
    handshakes: () => (placed.size === 0 ? 0 : size),
    enter: (connection, name) => {
      const member = members.get(name) ?? { name, connections: new Set<Connection>() }
      members.set(name, member)
      member.connections.add(connection)
      owners.set(connection, member)
      spare.set(connection, now())
      claim(name)
      if (owners.size <= places + size) return null
      const [oldest = connection] = spare.keys()
      return findUnneeded() ?? (spare.has(connection) ? connection : oldest)
    },
    leave: (connection) => {
      const member = owners.get(connection)
      if (member === undefined) return
      owners.delete(connection)
      spare.delete(connection)
      member.connections.delete(connection)
      if (placed.has(member)) keepOldest(member)
      if (member.connections.size > 0) return
      members.delete(member.name)
      placed.delete(member)
    },
  }
}
