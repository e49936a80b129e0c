import type { Socket } from 'node:net'
import type { Server, TLSSocket } from 'node:tls'
import { createPlaces, type PlaceLimits } from './places.ts'

/** Options of {@link shareConnections}. */
export interface ConnectionSharing extends PlaceLimits {
  /** Who is behind a connection; throws when that does not count here. */
  readonly nameOf: (socket: TLSSocket) => string
}

/**
 * Shares the connections of a host's own TLS server among its peers, as {@link createSwarmServer} does, so that strangers keep out nobody who has a
 * certificate. Call it before the server listens.
 */
export function shareConnections(server: Server, { nameOf, ...limits }: ConnectionSharing): void {
  const places = createPlaces(limits)
  server.on('connection', (socket: Socket) => {
    if (!places.take(socket)) socket.destroy()
  })
  server.on('secureConnection', (socket) => {
    let name: string
    try {
      name = nameOf(socket)
    } catch {
      return
    }
    places.assign(socket, name)
  })
}
