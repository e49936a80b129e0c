import type { Socket } from 'node:net'
import type { Server, TLSSocket } from 'node:tls'
import { type ConnectionCountLimits, createConnectionSlots } from './connection-slots.ts'

/** Options of {@link shareConnections}. */
export interface ConnectionSharing extends ConnectionCountLimits {
  /** Returns the name of a connection's peer. Throws if the peer is not accepted here. */
  readonly nameOf: (socket: TLSSocket) => string
}

/**
 * Divides the connections of the application's own TLS server among its peers, as {@link createSwarmServer} does.
 * Anonymous callers then cannot use up the connections of peers that have a certificate. Call it before the server
 * listens.
 */
export function shareConnections(server: Server, { nameOf, ...limits }: ConnectionSharing): void {
  const slots = createConnectionSlots(limits)
  server.on('connection', (socket: Socket) => {
    if (!slots.take(socket)) socket.destroy()
  })
  server.on('secureConnection', (socket) => {
    let name: string
    try {
      name = nameOf(socket)
    } catch {
      return
    }
    slots.assign(socket, name)
  })
}
