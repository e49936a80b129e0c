import type { Socket } from 'node:net'
import type { Server } from 'node:tls'
import { endOf } from './places.ts'

/** The first message of a TLS client has some hundred bytes, and may have some thousand. */
const MAX_GREETING_BYTES = 16_384

/** So many connections in a row may arrive before a handshake begins all the same. */
const MAX_ARRIVALS = 64

/**
 * Closes each connection whose handshake is not complete `timeoutMs` after its arrival. The `handshakeTimeout` of Node
 * is not enough: it starts only when the handshake has its turn, and a server of `node:tls` only reports it.
 */
export function limitHandshakes(server: Server, timeoutMs: number): void {
  const stops = new Map<string, () => void>()
  server.on('connection', (socket: Socket) => {
    const end = endOf(socket)
    // Connections on a Unix socket have no ports that tell them apart. The timeout of Node closes those.
    stops.get(end)?.()
    if (socket.destroyed) return
    const late = setTimeout(() => socket.destroy(), timeoutMs)
    const stop = (): void => {
      clearTimeout(late)
      stops.delete(end)
      socket.off('close', stop)
    }
    stops.set(end, stop)
    socket.on('close', stop)
  })
  server.on('secureConnection', (socket) => stops.get(endOf(socket))?.())
  server.on('tlsClientError', (_error, socket) => socket.destroy())
}

/** Options of {@link createHandshakes}. */
export interface HandshakesOptions {
  /** Time in which a connection must say something, in milliseconds. */
  readonly greetingMs: number
  /** Calls back when all else that has arrived is done; the next turn of the event loop unless given. */
  readonly whenIdle?: (next: () => void) => void
}

/** Lets the handshake of a connection begin in its turn. */
export type Handshakes = (socket: Socket, begin: () => void) => void

/**
 * Begins one handshake in each turn of the event loop, after everything that has arrived on other connections. When thousands of nodes come back at once, a
 * manager so finishes with some before it begins with others; all at once, each would take longer than its node waits. Until its turn a connection costs
 * neither a certificate nor a signature. The newest one comes first: it has the most time left, and where more come than can be served, the oldest
 * would give up during the handshake. Whoever has gone meanwhile, or has not said a word yet, takes no turn from others.
 *
 * The system hands over one connection in each turn, the oldest first. While some arrive no handshake begins, since those that wait there would otherwise all
 * be given up by the time they are seen.
 */
export function createHandshakes({ greetingMs, whenIdle = setImmediate }: HandshakesOptions): Handshakes {
  /** What begins with each, the newest one at the end. */
  const waiting: (() => void)[] = []
  let isGoing = false
  /** Since the last handshake, and how many of them the turn before has seen. */
  let arrivals = 0
  let seen = 0

  const next = (): void => {
    if (arrivals > seen && arrivals < MAX_ARRIVALS) {
      seen = arrivals
      whenIdle(next)
      return
    }
    arrivals = 0
    seen = 0
    const newest = waiting.pop()
    isGoing = newest !== undefined
    if (newest === undefined) return
    whenIdle(next)
    newest()
  }

  return (socket, begin) => {
    arrivals += 1
    const greeting: Buffer[] = []
    let size = 0
    const take = (): void => {
      leave()
      // As if nobody had read it.
      socket.pause()
      socket.unshift(Buffer.concat(greeting))
      begin()
    }
    const leave = (): void => {
      const at = waiting.indexOf(take)
      if (at >= 0) waiting.splice(at, 1)
      socket.setTimeout(0)
      socket.off('data', hear).off('end', end).off('close', leave).off('timeout', end).off('error', end)
    }
    const end = (): void => {
      leave()
      socket.on('error', () => undefined).destroy()
    }
    const hear = (chunk: Buffer): void => {
      greeting.push(chunk)
      size += chunk.length
      if (size > MAX_GREETING_BYTES) {
        end()
        return
      }
      if (greeting.length > 1) return
      socket.setTimeout(0)
      waiting.push(take)
      if (isGoing) return
      isGoing = true
      whenIdle(next)
    }
    socket.on('data', hear).once('end', end).once('close', leave).once('error', end)
    socket.setTimeout(greetingMs, end)
  }
}
