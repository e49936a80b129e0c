import type { OutgoingHttpHeaders } from 'node:http2'
import type { CallStream } from './call-stream.ts'

/** What a side may send before it is told that there is room for more. */
export const WINDOW_BYTES = 65_535

/** What a stream asks of its connection. */
export interface StreamCarrier {
  /** Sends what there is to send of it, as far as there is room. */
  send(stream: ServedStream): void
  /** Lets its sender send so much more. */
  admit(stream: ServedStream, bytes: number): void
  reset(stream: ServedStream, reason: number): void
}

/** One call on a {@link ServedConnection}. */
export class ServedStream implements CallStream {
  readonly id: number
  readonly #carrier: StreamCarrier
  onChange: (() => void) | null = null
  #listeners: readonly (() => void)[] | null = null
  isOver = false

  /** Nothing more will come of the request. */
  hasEnded = false
  /** So much is to come of the request; not a number when it does not say so. */
  missing: number = Number.NaN
  /** What has arrived and was not taken, and how much that is. */
  #arrived: Uint8Array | null = null
  #size = 0
  /** So much may wait to be taken, so much of it may still arrive, and so much was taken since the sender was last told. */
  #room: number
  #admitted: number
  #taken = 0

  /** So much the caller takes. */
  window: number
  /** What is to be sent next, in this order. */
  head: OutgoingHttpHeaders | null = null
  piece: Uint8Array | null = null
  trailers: (() => OutgoingHttpHeaders) | null = null

  constructor(id: number, room: number, window: number, carrier: StreamCarrier) {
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

  /** From now on less may wait; the sender knows. */
  narrow(room: number): void {
    this.#admitted -= this.#room - room
    this.#room = room
    // The bytes that were taken so far may fill the smaller room.
    this.#admit(0)
  }

  /** Takes in a part of the request. False when its sender was not admitted to send so much. */
  receive(part: Uint8Array, padding: number): boolean {
    const bytes = part.length + padding
    if (bytes > 0 && bytes > this.#admitted) return false
    this.#admitted -= bytes
    this.missing -= part.length
    if (padding > 0) this.#admit(padding)
    const size = this.#size + part.length
    // Copied, since the part would keep all in memory that came with it.
    if (this.#arrived === null) this.#arrived = new Uint8Array(part)
    else {
      if (size > this.#arrived.length) {
        const larger = new Uint8Array(Math.min(Math.max(size, 2 * this.#arrived.length), WINDOW_BYTES))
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

  /** Tells all who wait. */
  over(): void {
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
