import { Duplex } from 'node:stream'
import type { ClientOptions, ServerOptions, WebSocket } from 'ws'

/** The kinds of clients that a manager serves at its URL. */
export type TunnelService = 'nodes' | 'operators'

/** The WebSocket subprotocol that selects a service. */
export const subprotocolOf = (service: TunnelService): string => `leastwise.${service}.v1`

// Limit: one WebSocket message. Beyond it: the connection is closed.
const MAX_MESSAGE_BYTES = 65_536

type WebSocketOptionName = 'autoPong' | 'maxBufferedChunks' | 'maxFragments' | 'maxPayload' | 'perMessageDeflate'

/**
 * The options of the `ws` library for both ends of a tunnel. TLS records cannot be compressed, and each buffered piece
 * costs memory.
 */
export const WEBSOCKET_OPTIONS: Pick<ClientOptions & ServerOptions, WebSocketOptionName> = {
  perMessageDeflate: false,
  maxPayload: MAX_MESSAGE_BYTES,
  maxFragments: 256,
  maxBufferedChunks: 1024,
  autoPong: false,
}

/**
 * The interval between two pings. Proxies close idle connections, some after 30 seconds. Each side sends its own pings.
 */
const PING_INTERVAL_MS = 20_000

/**
 * A peer counts as disconnected after this many ping periods without a frame. TCP keep-alive cannot detect a lost peer,
 * because its probes reach only the proxy.
 */
const MAX_SILENT_PING_PERIODS = 3

const connectionError = (code: string, message: string): Error => Object.assign(new Error(message), { code })

const isSmallViewOfLargeBuffer = (data: unknown): data is Buffer =>
  Buffer.isBuffer(data) && 4 * data.length < data.buffer.byteLength

/** The byte stream inside a WebSocket. Writes wait until {@link Tunnel.carry} is called with an open WebSocket. */
export class Tunnel extends Duplex {
  #socket: WebSocket | null = null
  /** The pending write or `end` call that waits until the WebSocket is open. */
  #waiting: ((socket: WebSocket) => void) | null = null
  #pings: NodeJS.Timeout | undefined
  #silentPeriods = 0
  #isPonging = false

  constructor() {
    // `autoDestroy` is off, because the TLS socket destroys the tunnel. If the tunnel closed itself at the end of its
    // input, TLS would discard data that is still unread.
    super({ allowHalfOpen: false, autoDestroy: false })
    // The empty listener prevents an unhandled `error` event, which would end the process. Such an error can occur
    // before TLS uses the stream.
    this.on('error', () => undefined)
  }

  /** Starts to send and receive through an open WebSocket. The tunnel owns the WebSocket from then on. */
  carry(socket: WebSocket): void {
    this.#socket = socket
    socket.on('message', (data, isBinary) => {
      this.#silentPeriods = 0
      if (!isBinary) this.destroy(connectionError('EPROTO', 'the peer sent text into the tunnel'))
      // A small message is copied. The message is a view into a large read buffer, and would keep that whole buffer in
      // memory.
      else if (!this.push(isSmallViewOfLargeBuffer(data) ? Buffer.from(data) : data)) socket.pause()
    })
    socket.on('ping', (data) => {
      this.#silentPeriods = 0
      // No pong is sent while the previous pong is unsent. So at most one pong is buffered for a peer that does not
      // read.
      if (this.#isPonging) return
      this.#isPonging = true
      socket.pong(data, undefined, () => {
        this.#isPonging = false
      })
    })
    socket.on('pong', () => {
      this.#silentPeriods = 0
    })
    socket.on('error', () => this.destroy(connectionError('EPROTO', 'the peer sent an invalid WebSocket frame')))
    socket.once('close', () => {
      clearInterval(this.#pings)
      this.push(null)
    })
    this.#pings = setInterval(() => {
      // A paused socket receives no frames, so the time while it is paused does not count as silence of the peer.
      this.#silentPeriods = socket.isPaused ? 0 : this.#silentPeriods + 1
      if (this.#silentPeriods > MAX_SILENT_PING_PERIODS)
        this.destroy(connectionError('ETIMEDOUT', 'the peer is silent'))
      else if (socket.bufferedAmount === 0) socket.ping()
    }, PING_INTERVAL_MS).unref()
    this.#waiting?.(socket)
    this.#waiting = null
  }

  #whenOpen(use: (socket: WebSocket) => void): void {
    if (this.#socket === null) this.#waiting = use
    else use(this.#socket)
  }

  override _read(): void {
    this.#socket?.resume()
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#whenOpen((socket) => {
      let at = 0
      for (; chunk.length - at > MAX_MESSAGE_BYTES; at += MAX_MESSAGE_BYTES)
        socket.send(chunk.subarray(at, at + MAX_MESSAGE_BYTES))
      // A write error is ignored, because the input also ends after such an error. Reporting the error would discard
      // input that was not read yet.
      socket.send(chunk.subarray(at), () => {
        done()
      })
    })
  }

  override _final(done: () => void): void {
    this.#whenOpen((socket) => {
      socket.close(1000)
      done()
    })
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    clearInterval(this.#pings)
    this.#socket?.terminate()
    done(error)
  }
}
