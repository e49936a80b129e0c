import { Duplex } from 'node:stream'
import { isArrayBuffer, isUint8Array } from 'node:util/types'
import { type CheckedSocket, onOwnEvent } from './event-socket.ts'

/** Has the number of a stream, and then bytes, `open`, `more` or `close`. */
const STREAM_EVENT = 'leastwise:stream'

// Limit: streams on one socket of socket.io. Beyond it: the oldest stream is closed.
const MAX_STREAMS = 16
// Limit: one message of a stream on socket.io. Beyond it: the stream is closed.
const MAX_MESSAGE_BYTES = 32_768
/** socket.io has no flow control. So a receiver sends `more` each time it has read half of this number. */
// Limit: unread messages of a stream on socket.io. Beyond it: the stream is closed.
const WINDOW = 16

/** One of the streams on a socket. */
class SocketStream extends Duplex {
  readonly #send: (message: Uint8Array | string) => void
  /** How many more messages this side may send. */
  #credit = WINDOW
  /** The received messages for which the peer has got no new credit. */
  #received = 0
  #isFull = false
  #blockedWrite: (() => void) | null = null

  constructor(send: (message: Uint8Array | string) => void) {
    super()
    this.#send = send
  }

  receive(message: unknown): void {
    const bytes = isArrayBuffer(message) ? new Uint8Array(message) : message
    if (message === 'more' && this.#credit <= WINDOW / 2) {
      this.#credit += WINDOW / 2
      this.#blockedWrite?.()
    } else if (isUint8Array(bytes) && bytes.length <= MAX_MESSAGE_BYTES && this.#received < WINDOW) {
      this.#received += 1
      // The bytes are copied, because a view would keep the socket's whole read buffer in memory.
      this.#isFull = !this.push(Buffer.from(bytes))
      this.#grantCredit()
    } else this.destroy()
  }

  #grantCredit(): void {
    while (!this.#isFull && this.#received >= WINDOW / 2) {
      this.#received -= WINDOW / 2
      this.#send('more')
    }
  }

  override _read(): void {
    this.#isFull = false
    this.#grantCredit()
  }

  override _write(chunk: Buffer, encoding: string, done: () => void): void {
    this.#blockedWrite = null
    let at = 0
    for (; at < chunk.length && this.#credit > 0; at += MAX_MESSAGE_BYTES) {
      this.#credit -= 1
      this.#send(chunk.subarray(at, at + MAX_MESSAGE_BYTES))
    }
    if (at >= chunk.length) done()
    else this.#blockedWrite = () => this._write(chunk.subarray(at), encoding, done)
  }

  override _final(done: () => void): void {
    done()
    this.destroy()
  }
}

let lastStreamId = 0

/**
 * Carries byte streams in the events of a socket. They end when the socket disconnects.
 *
 * @param onStream - Receives each stream that the peer opens. Without it, the peer can open none.
 * @returns A function that opens a stream.
 */
export function carryStreams(socket: CheckedSocket, onStream?: (stream: Duplex) => void): () => Duplex {
  const streams = new Map<unknown, SocketStream>()
  const send = (id: number, message: Uint8Array | string): void => {
    // A client of socket.io would keep the message for its next connection.
    if (socket.connected) socket.emit(STREAM_EVENT, id, message)
  }
  const create = (id: number): SocketStream => {
    const [oldest] = streams
    if (oldest !== undefined && streams.size >= MAX_STREAMS) {
      streams.delete(oldest[0])
      oldest[1].destroy()
    }
    const stream = new SocketStream((message) => send(id, message))
    streams.set(id, stream)
    return stream.once('close', () => {
      if (streams.get(id) === stream) streams.delete(id)
      send(id, 'close')
    })
  }
  onOwnEvent(socket, STREAM_EVENT, (id, message) => {
    const stream = streams.get(id)
    if (stream === undefined) {
      if (message === 'open' && typeof id === 'number') onStream?.(create(id))
    } else if (message === 'close') {
      streams.delete(id)
      stream.push(null)
    } else stream.receive(message)
  })
  socket.on('disconnect', () => {
    for (const stream of streams.values()) stream.destroy()
  })
  return () => {
    const id = ++lastStreamId
    const stream = create(id)
    send(id, 'open')
    return stream
  }
}
