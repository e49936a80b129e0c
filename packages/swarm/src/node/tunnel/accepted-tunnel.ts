import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { underlyingStreamOf } from '../private-fields.ts'
import { Tunnel } from './tunnel.ts'

let acceptedTunnelCount = 0

/** A tunnel on the manager's side. It imitates the properties of a TCP socket that the connection limits use. */
export class AcceptedTunnel extends Tunnel {
  /** The URL at which the tunnel was accepted. */
  readonly url: string
  /** The address of the TCP peer, which is usually the proxy. Forwarded headers can be forged, and are not read. */
  readonly remoteAddress: string
  /** A serial number that identifies the connection in place of a port, because a Unix socket has no ports. */
  readonly remotePort: number = ++acceptedTunnelCount
  readonly localAddress: string
  readonly localPort = 0

  constructor(url: string, { remoteAddress = '127.0.0.1', localAddress = '127.0.0.1' }: Socket) {
    super()
    this.url = url
    this.remoteAddress = remoteAddress
    this.localAddress = localAddress
  }

  /** Does nothing. A tunnel sends WebSocket pings, so it needs no TCP keep-alive. */
  setKeepAlive(): this {
    return this
  }

  /** Does nothing, because the `ws` library has already set this option on the TCP socket. */
  setNoDelay(): this {
    return this
  }

  /** Does nothing. A silent tunnel is closed by the timeout of the TLS handshake. */
  setTimeout(): this {
    return this
  }
}

/** Returns the tunnel that carries a server's TLS socket, or null. */
export function findTunnelOfSocket(socket: TLSSocket): AcceptedTunnel | null {
  const stream = underlyingStreamOf(socket)
  return stream instanceof AcceptedTunnel ? stream : null
}

/** Copies the addresses of a tunnel to its TLS socket. Node.js itself reads addresses only from a TCP socket. */
export function copyTunnelAddresses(socket: TLSSocket): void {
  const tunnel = findTunnelOfSocket(socket)
  if (tunnel === null) return
  for (const name of ['localAddress', 'localPort', 'remoteAddress', 'remotePort'] as const)
    Object.defineProperty(socket, name, { value: tunnel[name], configurable: true })
}
