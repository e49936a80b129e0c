import type { OutgoingHttpHeaders } from 'node:http2'
import type { CallStream } from './call-stream.ts'

/** The initial flow-control window: the bytes that one side may send before a WINDOW_UPDATE. */
export const INITIAL_WINDOW_BYTES = 65_535

/** The methods that a stream calls on its connection. */
export interface ConnectionForStream {
  /** Sends the stream's pending data, as far as flow control allows. */
  send(stream: ServerCallStream): void
  /** Allows the peer to send this many more bytes. */
  admit(stream: ServerCallStream, bytes: number): void
  reset(stream: ServerCallStream, reason: number): void
}

/** One call on a {@link Http2ServerConnection}. */
export class ServerCallStream implements CallStream {
  readonly id: number
  readonly #carrier: ConnectionForStream
  onChange: (() => void) | null = null
  #listeners: readonly (() => void)[] | null = null
  isOver = false

  /** True if the peer has sent the whole request. */
  hasEnded = false
  /** The request bytes that are still expected. NaN if the request has no `content-length`. */
  missing: number = Number.NaN
  /** The request bytes that have arrived and are not read yet. `#size` is the number of those bytes. */
  #arrived: Uint8Array | null = null
  #size = 0
  /**
   * `#room` is the size of the receive buffer. `#admitted` is the number of bytes that the peer may still send.
   * `#taken` is the number of bytes read since the last WINDOW_UPDATE.
   */
  #room: number
  #admitted: number
  #taken = 0

  /** The send window of the stream. */
  window: number
  /** The headers, data and trailers to send next, in this order. */
  head: OutgoingHttpHeaders | null = null
  piece: Uint8Array | null = null
  trailers: (() => OutgoingHttpHeaders) | null = null

  constructor(id: number, room: number, window: number, carrier: ConnectionForStream) {
    this.id = id
    this.#room = room
    this.#admitted = room
    this.window = window
    this.#carrier = carrier
  }

  get isRead(): boolean {
    return this.hasEnded && this.#size === 0
  }

  get isFull(): boolean {
    return this.piece !== null
  }

  /**
   * Shrinks the stream's receive window. Call this method after the peer has acknowledged the SETTINGS frame with the
   * smaller window.
   */
  shrinkWindow(room: number): void {
    this.#admitted -= this.#room - room
    this.#room = room
    // With the smaller window, the bytes that were already read may now be enough to send a WINDOW_UPDATE.
    this.#admit(0)
  }

  /** Buffers a part of the request. Returns false if the peer has exceeded its window. */
  receive(part: Uint8Array, padding: number): boolean {
    const bytes = part.length + padding
    if (bytes > 0 && bytes > this.#admitted) return false
    this.#admitted -= bytes
    this.missing -= part.length
    if (padding > 0) this.#admit(padding)
    const size = this.#size + part.length
    // The data is copied, because a view would keep the whole received chunk in memory.
    if (this.#arrived === null) this.#arrived = new Uint8Array(part)
    else {
      if (size > this.#arrived.length) {
        const larger = new Uint8Array(Math.min(Math.max(size, 2 * this.#arrived.length), INITIAL_WINDOW_BYTES))
        larger.set(this.#arrived.subarray(0, this.#size))
        this.#arrived = larger
      }
      this.#arrived.set(part, this.#size)
    }
    this.#size = size
    return true
  }

  take(): Uint8Array | null {
    const [arrived, size] = [this.#arrived, this.#size]
    this.#arrived = null
    this.#size = 0
    if (arrived === null || size === 0) return null
    this.#admit(size)
    return size === arrived.length ? arrived : arrived.subarray(0, size)
  }

  #admit(bytes: number): void {
    this.#taken += bytes
    if (this.hasEnded || this.isOver || this.#taken < this.#room >> 1) return
    this.#admitted += this.#taken
    this.#carrier.admit(this, this.#taken)
    this.#taken = 0
  }

  whenOver(listener: () => void): void {
    if (this.isOver) listener()
    else this.#listeners = this.#listeners === null ? [listener] : [...this.#listeners, listener]
  }

  respond(headers: OutgoingHttpHeaders): void {
    this.head = headers
  }

  write(piece: Uint8Array): void {
    if (this.isOver) return
    this.piece = piece
    this.#carrier.send(this)
  }

  end(trailers: () => OutgoingHttpHeaders, last?: Uint8Array): void {
    if (this.isOver) return
    if (last !== undefined) this.piece = last
    this.trailers = trailers
    this.#carrier.send(this)
  }

  refuse(status: number): void {
    this.end(() => ({ ':status': status }))
  }

  close(reason = 0): void {
    if (!this.isOver) this.#carrier.reset(this, reason)
  }

  /** Marks the stream as ended, and calls all listeners. */
  markEnded(): void {
    if (this.isOver) return
    this.isOver = true
    this.#arrived = null
    this.#size = 0
    this.piece = null
    const listeners = this.#listeners
    this.#listeners = null
    for (const listener of listeners ?? []) listener()
    this.onChange?.()
  }
}
