// Bounds the connections of clients without a member's certificate, in number and in time. Anybody can open them, so a
// flood must push out its own connections, and none of a member.

import type { Socket } from 'node:net'
import { plainSocketOf } from '@leastwise/mtls/tls/connections/private-fields.ts'

// Limit: unauthenticated clients of `serveHttps`. Beyond it: the oldest of the busiest address is cut.
export const MAX_UNAUTHENTICATED = 1024
/** The time of such a client for its one request, after its handshake. */
const REQUEST_MS = 10_000
/** The time that a handshake may still take after the server has begun to close. */
const LAST_HANDSHAKE_MS = 1000

/** The connections of a server that have shown no member's certificate, from their first packet on. */
export interface UnauthenticatedClients {
  /** Counts a connection before its handshake. It needs no timer yet, because TLS limits the time of a handshake. */
  readonly arrive: (socket: Socket) => void
  /** Counts a connection whose handshake has shown no member, and limits the time for its request. */
  readonly keep: (socket: Socket) => void
  /** Stops counting the connection of a member. */
  readonly release: (socket: Socket) => void
  /** Counts a request, and returns its number on this connection. For a member, it returns 0. */
  readonly countRequest: (socket: Socket) => number
  /** Ends the time limit, because the client now waits for the server. */
  readonly hasSent: (socket: Socket) => void
  /**
   * Cuts each connection that does not wait for the server. One that is in its handshake may be a member's, with a
   * request to follow. So it is cut only if it is still idle and unauthenticated a moment later.
   */
  readonly cutIdle: () => void
  /** Cuts each connection at once, also one that is in its handshake. */
  readonly cutAll: () => void
}

interface Client {
  readonly key: Socket | string
  readonly address: string
  socket: Socket
  timer?: NodeJS.Timeout
  requests: number
  hasSent: boolean
}

/** A TCP socket and its TLS socket are two objects with the same addresses. A Unix socket has no addresses. */
const keyOf = (socket: Socket): Client['key'] =>
  socket.remotePort === undefined
    ? socket
    : `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress} ${socket.localPort}`

/** The counted connections. */
interface ClientTable {
  readonly clients: ReadonlyMap<Client['key'], Client>
  /** The clients that have finished their handshake, by their TLS socket. */
  readonly bySocket: WeakMap<Socket, Client>
  /** Counts a connection. If the table is full, it cuts another one first. */
  readonly add: (socket: Socket) => Client
  /** Finds the entry of a TLS socket, also one that was made before its handshake. */
  readonly find: (socket: Socket) => Client | undefined
  readonly forget: (client: Client | undefined) => void
  readonly cut: (client: Client) => void
}

function createClientTable(max: number): ClientTable {
  const clients = new Map<Client['key'], Client>()
  const byAddress = new Map<string, Set<Client>>()
  const bySocket = new WeakMap<Socket, Client>()

  const forget = (client: Client | undefined): void => {
    if (client === undefined) return
    clearTimeout(client.timer)
    bySocket.delete(client.socket)
    if (clients.get(client.key) === client) clients.delete(client.key)
    const clientsOfAddress = byAddress.get(client.address)
    if (clientsOfAddress?.delete(client) === true && clientsOfAddress.size === 0) byAddress.delete(client.address)
  }
  const cut = (client: Client): void => {
    forget(client)
    client.socket.destroy()
  }
  /**
   * Cuts the oldest connection of the address that has the most. So an address that floods the server pushes out only
   * its own connections, and not the slow handshake of a distant member.
   */
  const makeRoom = (): void => {
    let largestGroup = new Set<Client>()
    for (const clientsOfAddress of byAddress.values())
      if (clientsOfAddress.size > largestGroup.size) largestGroup = clientsOfAddress
    // Among addresses with one connection each, the first one in the map has the oldest.
    const [oldestClient] = largestGroup
    if (oldestClient !== undefined) cut(oldestClient)
  }
  const add = (socket: Socket): Client => {
    if (clients.size >= max) makeRoom()
    const client = { key: keyOf(socket), address: socket.remoteAddress ?? '', socket, requests: 0, hasSent: false }
    clients.set(client.key, client)
    byAddress.set(client.address, (byAddress.get(client.address) ?? new Set()).add(client))
    socket.once('close', () => forget(client))
    return client
  }
  /** An application may emit its own stream as a connection. The TLS socket then lacks the addresses of that stream. */
  const findByStream = (stream: Socket): Client | undefined => {
    const client = clients.get(keyOf(stream))
    // The streams of one relay may all have the same addresses, so the entry may be that of another stream.
    return client?.socket === stream ? client : undefined
  }
  const find = (socket: Socket): Client | undefined =>
    bySocket.get(socket) ?? clients.get(keyOf(socket)) ?? findByStream(plainSocketOf(socket))

  return { clients, bySocket, add, find, forget, cut }
}

export function trackUnauthenticated(max: number = MAX_UNAUTHENTICATED): UnauthenticatedClients {
  const { clients, bySocket, add, find, forget, cut } = createClientTable(max)
  /** The handshakes of connections without addresses of their own. They are not counted, but `cutAll` must find them. */
  const uncountedHandshakes = new Set<Socket>()

  const endUncountedHandshake = (socket: Socket): void => {
    if (uncountedHandshakes.size > 0) uncountedHandshakes.delete(plainSocketOf(socket))
  }
  const cutIfIdle = (client: Client): void => {
    if (clients.get(client.key) === client && !client.hasSent) cut(client)
  }

  return {
    arrive: (socket) => {
      const key = keyOf(socket)
      // A client without addresses, or with those of another stream, counts from `keep` on.
      if (typeof key === 'string' && !clients.has(key)) add(socket)
      else uncountedHandshakes.add(socket.once('close', () => uncountedHandshakes.delete(socket)))
    },
    keep: (socket) => {
      endUncountedHandshake(socket)
      if (socket.destroyed || bySocket.has(socket)) return
      const client = find(socket) ?? add(socket)
      // The TLS socket takes the place of the TCP socket that `arrive` has counted.
      client.socket = socket.once('close', () => forget(client))
      client.timer = setTimeout(cut, REQUEST_MS, client).unref()
      bySocket.set(socket, client)
    },
    release: (socket) => {
      endUncountedHandshake(socket)
      // This runs for each request to the application, so it builds no key if no client is counted.
      if (clients.size > 0) forget(find(socket))
    },
    countRequest: (socket) => {
      const client = bySocket.get(socket)
      return client === undefined ? 0 : ++client.requests
    },
    hasSent: (socket) => {
      const client = bySocket.get(socket)
      if (client === undefined) return
      clearTimeout(client.timer)
      client.hasSent = true
    },
    cutIdle: () => {
      for (const client of clients.values()) {
        const isInHandshake = !bySocket.has(client.socket)
        if (isInHandshake) setTimeout(cutIfIdle, LAST_HANDSHAKE_MS, client).unref()
        else cutIfIdle(client)
      }
    },
    cutAll: () => {
      for (const client of clients.values()) cut(client)
      for (const socket of uncountedHandshakes) socket.destroy()
    },
  }
}
