import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { describe, expect, it } from 'vitest'
import {
  addressGroupOf,
  type ConnectionSlot,
  createConnectionSlots,
  MAX_UNAUTHENTICATED_CONNECTIONS,
} from '../../packages/swarm/src/node/server/connection-slots.ts'
import { createRenewalRoom } from '../../packages/swarm/src/node/server/renewal-room.ts'

let port = 0

/** A connection that ends when it is destroyed, as those of the system do. */
class Connection extends EventEmitter {
  readonly localPort = 2377
  readonly remotePort = (port += 1)
  readonly remoteAddress: string
  isOpen = true

  constructor(address = '10.0.0.1') {
    super()
    this.remoteAddress = address
  }

  destroy(): void {
    this.isOpen = false
    this.emit('close')
  }

  get socket(): Socket {
    return this as unknown as Socket
  }
}

const LIMITS = { maxConnections: 10_000, maxConnectionsPerAddress: 4, maxConnectionsPerPeer: 16 }
const several = (count: number, address?: string): Connection[] =>
  Array.from({ length: count }, () => new Connection(address))
const openOf = (connections: readonly Connection[]): number => connections.filter(({ isOpen }) => isOpen).length

describe('unauthenticated connections', () => {
  it('when an IP address exceeds its connection limit, the server closes a connection of median age, not the oldest or newest connection', () => {
    const places = createConnectionSlots(LIMITS)
    const others = several(4, '10.0.0.2')
    const own = several(6)
    for (const { socket } of [...others, ...own]) expect(places.take(socket)).toBe(true)
    expect(own.map(({ isOpen }) => isOpen)).toEqual([true, true, false, false, true, true])
    expect(openOf(others)).toBe(4)
  })

  it('at the total connection limit, the server closes a connection from the IP address that has the most connections', () => {
    const places = createConnectionSlots({ ...LIMITS, maxConnectionsPerAddress: MAX_UNAUTHENTICATED_CONNECTIONS })
    const crowd = several(MAX_UNAUTHENTICATED_CONNECTIONS - 2)
    const few = several(2, '10.0.0.2')
    const late = several(3, '10.0.0.3')
    for (const { socket } of [...few, ...crowd, ...late]) expect(places.take(socket)).toBe(true)
    expect(openOf(few) + openOf(late)).toBe(5)
    expect(openOf(crowd)).toBe(MAX_UNAUTHENTICATED_CONNECTIONS - 5)
    expect(openOf(crowd.slice(0, 1000)) + openOf(crowd.slice(-1000))).toBe(2000)
  })

  it('IPv6 addresses in the same network share one limit', () => {
    expect(addressGroupOf('fe80::1')).toBe(addressGroupOf('fe80::ffff:2'))
    expect(addressGroupOf('2001:db8:1:2:3:4:5:6')).toBe(addressGroupOf('2001:db8:1:2::'))
    expect(addressGroupOf('2001:db8:1:2::1')).not.toBe(addressGroupOf('2001:db8:1:3::1'))
    expect(addressGroupOf('::1')).toBe(addressGroupOf('::2'))
    expect(addressGroupOf('::ffff:10.0.0.1')).not.toBe(addressGroupOf('::ffff:10.0.0.2'))
    expect(addressGroupOf('')).toBe('')
  })
})

describe('connections of authenticated nodes', () => {
  it("a node's connection does not count toward the per-address limit", () => {
    const places = createConnectionSlots(LIMITS)
    const connections = several(50)
    for (const [number, connection] of connections.entries()) {
      expect(places.take(connection.socket)).toBe(true)
      places.assign(connection, `node${number}`)
    }
    expect(openOf(connections)).toBe(50)
    expect([...places.sockets()]).toHaveLength(50)
  })

  it('a node that exceeds its connection limit loses its oldest connection, and other nodes lose none', () => {
    const places = createConnectionSlots(LIMITS)
    const other = new Connection()
    places.take(other.socket)
    places.assign(other, 'other')
    const own = several(LIMITS.maxConnectionsPerPeer + 3)
    for (const connection of own) {
      places.take(connection.socket)
      places.assign(connection, 'greedy')
    }
    expect(own.slice(0, 4).map(({ isOpen }) => isOpen)).toEqual([false, false, false, true])
    expect(openOf(own)).toBe(LIMITS.maxConnectionsPerPeer)
    expect(other.isOpen).toBe(true)
  })

  it("nodes keep their connections when unauthenticated clients reach the server's total connection limit", () => {
    const places = createConnectionSlots({ ...LIMITS, maxConnections: 3 })
    const nodes = several(3)
    for (const connection of nodes.slice(0, 2)) {
      places.take(connection.socket)
      places.assign(connection, 'node')
    }
    const strangers = several(5)
    for (const { socket } of strangers) expect(places.take(socket)).toBe(true)
    expect(strangers.filter(({ isOpen }) => isOpen)).toEqual([strangers.at(-1)])
    places.assign(strangers.at(-1)!, 'other')
    expect(places.take(nodes[2]!.socket)).toBe(false)
    expect(openOf(nodes)).toBe(3)
  })

  it('a closed connection no longer counts toward the limits', () => {
    const places = createConnectionSlots(LIMITS)
    const connections = several(4)
    for (const { socket } of connections) places.take(socket)
    places.assign(connections[0]!, 'node')
    for (const connection of connections) connection.destroy()
    expect([...places.sockets()]).toEqual([])
    for (const { socket } of several(4)) expect(places.take(socket)).toBe(true)
  })
})

describe('the room for renewals', () => {
  const ROOM = 64

  /** A server in which the nodes `node0`, `node1` and so on have taken all places. */
  function fullServer(maxConnections = 100) {
    const clock = { now: 0 }
    const room = createRenewalRoom<ConnectionSlot>(maxConnections, () => clock.now)
    const slots = createConnectionSlots({ ...LIMITS, maxConnections, maxConnectionsPerAddress: 1024 }, undefined, room)
    const connect = (node: string): Connection => {
      const connection = new Connection()
      expect(slots.take(connection.socket)).toBe(true)
      expect(slots.assign(connection, node)).toBe(connection.isOpen)
      return connection
    }
    const connectEach = (count: number): Connection[] => Array.from({ length: count }, (_, at) => connect(`node${at}`))
    return { clock, room, slots, connect, connectEach, sessions: connectEach(maxConnections) }
  }

  it.each([
    [100, ROOM],
    [1000, 250],
  ])('a limit of %i leaves room for %i renewals, and the next one waits for them', (limit, size) => {
    const { connect, connectEach, sessions } = fullServer(limit)
    const renewals = connectEach(size)
    expect(connect('node99').isOpen).toBe(false)
    expect(openOf([...sessions, ...renewals])).toBe(limit + size)
    renewals[0]!.destroy()
    expect(connect('node99').isOpen).toBe(true)
  })

  it('strangers cannot use the room up, and their own number stays limited', () => {
    const { slots, connectEach, sessions } = fullServer()
    const strangers = several(500, '10.0.0.2')
    for (const { socket } of strangers) slots.take(socket)
    expect(openOf(strangers)).toBe(ROOM)
    const renewing = new Connection()
    slots.take(renewing.socket)
    for (const { socket } of several(500, '10.0.0.2')) slots.take(socket)
    expect(slots.assign(renewing, 'node99')).toBe(true)
    expect(openOf([...sessions, renewing, ...connectEach(ROOM - 1)])).toBe(100 + ROOM)
  })

  it('nodes with more connections than a renewal needs lose them to the renewals of other nodes', () => {
    const { connect, connectEach, sessions } = fullServer()
    const greedy = ['node90', 'node91', 'node92', 'node93', 'node94'].flatMap((node) =>
      Array.from({ length: 15 }, () => connect(node)),
    )
    expect(openOf(connectEach(ROOM))).toBe(ROOM - 5 * 3)
    expect(openOf(greedy)).toBe(5 * 3)
    expect(openOf(sessions)).toBe(100)
  })

  it('a spare connection that is over a minute old gives way to a renewal', () => {
    const { clock, connect, connectEach, sessions } = fullServer()
    const idle = connectEach(ROOM)
    clock.now = 60_000
    expect(connect('node99').isOpen).toBe(false)
    clock.now += 1
    expect(connect('node99').isOpen).toBe(true)
    expect(idle.filter(({ isOpen }) => !isOpen)).toEqual([idle[0]])
    expect(openOf(sessions)).toBe(100)
  })

  it('a node keeps its place when its session moves to a newer connection', () => {
    const { clock, room, connect, connectEach, sessions } = fullServer()
    const moved = connect('node99')
    sessions[99]!.destroy()
    connect('late')
    expect([room.claim('late'), room.claim('node99')]).toEqual([false, true])
    clock.now = 100_000
    connectEach(ROOM + 1)
    expect(moved.isOpen).toBe(true)
  })

  it('a node without a connection gets no place', () => {
    const room = createRenewalRoom(1, () => 0)
    expect([room.claim('absent'), room.taken()]).toEqual([false, 0])
  })

  it('a free place goes to the next node, even while the room is full', () => {
    const { room, connect, connectEach, sessions } = fullServer()
    sessions[99]!.destroy()
    const renewals = connectEach(ROOM + 1)
    expect(room.claim('node99')).toBe(false)
    expect(connect('late').isOpen).toBe(true)
    expect([room.taken(), openOf(renewals)]).toEqual([100, ROOM])
  })
})
