import type { Socket } from 'node:net'
import type { Server } from 'node:tls'
import { deferHandshakes } from '../private-fields.ts'
import { connectionKey } from './connection-slots.ts'

/**
 * The size limit for the first message of a TLS client. That message usually has a few hundred bytes, and may have a
 * few thousand.
 */
const MAX_CLIENT_HELLO_BYTES = 16_384

/**
 * Handshakes normally wait while new connections are arriving. After this many consecutive new connections, one
 * handshake starts anyway.
 */
const MAX_ACCEPTS_BEFORE_HANDSHAKE = 64

/**
 * The server is overloaded if more than `OVERLOAD_LENGTH` handshakes are queued, and the oldest has waited for more than
 * `OVERLOAD_WAIT_MS`. That time leaves a node most of its timeout of 5 s. A long wait in a short queue only shows that
 * the process was stalled.
 */
const OVERLOAD_LENGTH = 64
const OVERLOAD_WAIT_MS = 2000

/** No node waits longer for its handshake. */
// Limit: wait of a TLS handshake at an overloaded manager. Beyond it: the connection is closed.
const MAX_QUEUED_MS = 60_000

/**
 * Removes and returns the first listener for `connection`, which belongs to the TLS server itself, and starts the
 * handshake. The application's listeners still see every connection.
 */
export function takeHandshakeListener(server: Server): (socket: Socket) => void {
  const [begin] = server.listeners('connection') as ((socket: Socket) => void)[]
  if (begin === undefined) throw new TypeError('expected a server that serves TLS')
  if (!deferHandshakes(server))
    throw new TypeError('Bun does not let this server limit its handshakes; attach it before it listens, or use Node')
  server.removeListener('connection', begin)
  return begin
}

/**
 * Returns a function that closes a connection unless its handshake is complete within `leftMs`. The `handshakeTimeout`
 * of Node.js is not enough: a `node:tls` server reports that timeout, but does not close the connection.
 */
export function createHandshakeTimer(server: Server): (socket: Socket, leftMs: number) => void {
  const stops = new Map<string, () => void>()
  server.on('secureConnection', (socket) => stops.get(connectionKey(socket))?.())
  server.on('tlsClientError', (_error, socket) => socket.destroy())
  return (socket, leftMs) => {
    const end = connectionKey(socket)
    // Connections on a Unix socket have no ports, so they all have the same key. The earlier connection's timer is
    // cancelled, and Node's own timeout closes that connection.
    stops.get(end)?.()
    const late = setTimeout(() => socket.destroy(), leftMs)
    const stop = (): void => {
      clearTimeout(late)
      stops.delete(end)
      socket.off('close', stop)
    }
    stops.set(end, stop)
    socket.on('close', stop)
  }
}

/** Options of {@link createHandshakeQueue}. */
export interface HandshakeQueueOptions {
  /** The time that a peer has for its first bytes and its handshake together, in milliseconds. */
  readonly greetingMs: number
  /** Calls `next` after all pending input has been handled. Default: the next turn of the event loop. */
  readonly whenIdle?: (next: () => void) => void
  /** Returns the time in milliseconds. Only differences between results are used. */
  readonly now?: () => number
}

/**
 * Queues the handshake of a connection, and calls `begin` when that handshake is next. `leftMs` is the part of
 * `greetingMs` that the peer has not used. The wait in the queue does not count, because the peer has not caused it.
 */
export type HandshakeQueue = (socket: Socket, begin: (leftMs: number) => void) => void

/**
 * Starts one handshake in each turn of the event loop, after the input of all other connections. When thousands of
 * nodes reconnect at once, a manager thus finishes some handshakes before it starts others. If all handshakes ran at
 * once, each handshake would take longer than the node's timeout. While a connection is queued, the server does no work
 * on certificates or signatures for it.
 *
 * The oldest connection goes first, so that a steady flow of new connections cannot keep it waiting until it times out.
 * Under overload the newest connection goes first, because the oldest would time out during the handshake. A connection
 * that has closed, or has sent nothing yet, uses no turn.
 *
 * The operating system delivers one connection in each turn, the oldest first. No handshake starts while connections
 * are arriving. Otherwise the connections in the system's backlog would all time out before they are accepted.
 */
export function createHandshakeQueue(options: HandshakeQueueOptions): HandshakeQueue {
  const { greetingMs, whenIdle = setImmediate, now = (): number => performance.now() } = options
  /** The queued handshakes. The newest is last. `start` also removes the handshake from the queue. */
  const waiting: { readonly queuedAt: number; readonly start: () => void }[] = []
  let isScheduled = false
  /**
   * `arrivals` counts the connections that arrived since the last handshake. `seen` is the value of `arrivals` in the
   * previous turn of the event loop.
   */
  let arrivals = 0
  let seen = 0

  const next = (): void => {
    if (arrivals > seen && arrivals < MAX_ACCEPTS_BEFORE_HANDSHAKE) {
      seen = arrivals
      whenIdle(next)
      return
    }
    arrivals = 0
    seen = 0
    const [oldest] = waiting
    isScheduled = oldest !== undefined
    if (oldest === undefined) return
    whenIdle(next)
    const isOverloaded = waiting.length > OVERLOAD_LENGTH && now() - oldest.queuedAt > OVERLOAD_WAIT_MS
    waiting.at(isOverloaded ? -1 : 0)?.start()
  }

  return (socket, begin) => {
    arrivals += 1
    const greeting: Buffer[] = []
    const arrivedAt = now()
    let size = 0
    let leftMs = 0
    const take = (): void => {
      leave()
      // Put the bytes back, so that TLS can read them.
      socket.pause()
      socket.unshift(Buffer.concat(greeting))
      begin(leftMs)
    }
    const leave = (): void => {
      const at = waiting.findIndex(({ start }) => start === take)
      if (at >= 0) waiting.splice(at, 1)
      clearTimeout(late)
      socket.off('data', onData).off('end', end).off('close', leave).off('error', end)
    }
    const end = (): void => {
      leave()
      socket.on('error', () => undefined).destroy()
    }
    let late = setTimeout(end, greetingMs)
    const onData = (chunk: Buffer): void => {
      greeting.push(chunk)
      size += chunk.length
      if (size > MAX_CLIENT_HELLO_BYTES) {
        end()
        return
      }
      if (greeting.length > 1) return
      const queuedAt = now()
      leftMs = Math.max(0, greetingMs - (queuedAt - arrivedAt))
      clearTimeout(late)
      late = setTimeout(end, MAX_QUEUED_MS)
      waiting.push({ queuedAt, start: take })
      if (isScheduled) return
      isScheduled = true
      whenIdle(next)
    }
    socket.on('data', onData).once('end', end).once('close', leave).once('error', end)
  }
}
