// An application may carry TLS in a stream of its own, such as a WebSocket. We call that stream a tunnel. On the
// server, this file makes a tunnel look like a TCP socket.

import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import { underlyingStreamOf } from '../tls/connections/private-fields.ts'

/** A stream on the manager's side. It imitates the properties of a TCP socket that the connection limits use. */
export interface AcceptedTunnel {
  /** The URL at which the tunnel was accepted. It is empty for a stream of the application. */
  readonly url: string
  /** The address of the TCP peer, which is usually the proxy. Forwarded headers can be forged, and are not read. */
  readonly remoteAddress: string
  /** A serial number that identifies the connection in place of a port, because a Unix socket has no ports. */
  readonly remotePort: number
  readonly localAddress: string
  readonly localPort: number
}

const acceptedTunnels = new WeakSet<object>()
let acceptedTunnelCount = 0

/** Stands for the methods that set options of TCP. These are up to the connection that carries the tunnel. */
function ignoreSetting(this: Duplex): Duplex {
  return this
}

/** Adds the addresses and methods of a TCP socket to the stream itself, and returns it. */
export function toAcceptedTunnel<Stream extends Duplex>(
  stream: Stream,
  url: string,
  { remoteAddress = '127.0.0.1', localAddress = '127.0.0.1' }: Partial<Pick<Socket, 'localAddress' | 'remoteAddress'>>,
): AcceptedTunnel & Stream {
  acceptedTunnels.add(stream)
  // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- the result is the stream itself
  return Object.assign(
    stream,
    { url, remoteAddress, remotePort: ++acceptedTunnelCount, localAddress, localPort: 0 },
    { setKeepAlive: ignoreSetting, setNoDelay: ignoreSetting, setTimeout: ignoreSetting },
  )
}

export const isAcceptedTunnel = (stream: unknown): stream is AcceptedTunnel => acceptedTunnels.has(stream as object)

/** Waits until the tunnels have closed, and destroys those that are still open after `graceMs` milliseconds. */
export async function closeTunnels(tunnels: ReadonlySet<Duplex>, graceMs: number): Promise<void> {
  const graceTimer = setTimeout(() => {
    for (const tunnel of tunnels) tunnel.destroy()
  }, graceMs)
  await Promise.all(
    [...tunnels].map(async (tunnel) => {
      await new Promise((resolve) => {
        tunnel.once('close', resolve)
      })
    }),
  )
  clearTimeout(graceTimer)
}

/** Returns the tunnel that carries a server's TLS socket, or null. */
export function findTunnelOfSocket(socket: TLSSocket): AcceptedTunnel | null {
  const stream = underlyingStreamOf(socket)
  return isAcceptedTunnel(stream) ? stream : null
}

/** Copies the addresses of a tunnel to its TLS socket. Node.js itself reads addresses only from a TCP socket. */
export function copyTunnelAddresses(socket: TLSSocket): void {
  const tunnel = findTunnelOfSocket(socket)
  if (tunnel === null) return
  for (const name of ['localAddress', 'localPort', 'remoteAddress', 'remotePort'] as const)
    Object.defineProperty(socket, name, { value: tunnel[name], configurable: true })
}
