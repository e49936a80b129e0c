import type { Duplex } from 'node:stream'
import { addHeaderFrames, encodeFrames, FRAME_TYPE, type Frame, MAX_FRAME_BYTES, MAX_UINT31 } from './frames.ts'
import { encodeHeaderBlock } from './hpack.ts'
import { INITIAL_WINDOW_BYTES, type ServerCallStream } from './stream.ts'

const NO_ERROR_PAYLOAD = new Uint8Array(4)

/** Sends the answers of one connection, as far as flow control allows. */
export class FrameSender {
  readonly #socket: Duplex
  /** Called for a stream whose answer has been sent completely. */
  readonly #onSent: (stream: ServerCallStream) => void
  readonly #onProgress: () => void
  /** The send window of the connection. */
  #window = INITIAL_WINDOW_BYTES
  /** The streams that have more to send. The one that has waited longest is first. */
  #waiting: Set<ServerCallStream> | null = null

  constructor(socket: Duplex, onSent: (stream: ServerCallStream) => void, onProgress: () => void) {
    this.#socket = socket
    this.#onSent = onSent
    this.#onProgress = onProgress
  }

  /** Enlarges the send window of the connection or of one stream. Returns false if the window overflows. */
  widen(bytes: number, stream?: ServerCallStream): boolean {
    if (stream === undefined) this.#window += bytes
    else stream.window += bytes
    if ((stream?.window ?? this.#window) > MAX_UINT31) return false
    if (stream === undefined) this.sendWaiting()
    else if (this.#waiting?.has(stream) === true) this.send(stream)
    return true
  }

  sendWaiting(): void {
    for (const stream of [...(this.#waiting ?? [])]) {
      if (this.#socket.writableNeedDrain) return
      this.send(stream)
    }
  }

  forget(stream: ServerCallStream): void {
    this.#waiting?.delete(stream)
  }

  /**
   * Sends as much as the flow-control windows allow, in one write. A stream that still has unsent data goes to the end
   * of the queue.
   */
  send(stream: ServerCallStream): void {
    this.#waiting?.delete(stream)
    if (this.#socket.writableNeedDrain) {
      this.#wait(stream)
      return
    }
    const frames: Frame[] = []
    if (stream.head !== null) addHeaderFrames(frames, encodeHeaderBlock(stream.head), false)
    stream.head = null
    this.#takePiece(stream, frames)
    const trailers = stream.piece === null ? stream.trailers : null
    if (trailers !== null) addHeaderFrames(frames, encodeHeaderBlock(trailers()), true)
    // A caller that is still sending its request is told to stop.
    if (trailers !== null && !stream.hasEnded)
      frames.push({ type: FRAME_TYPE.reset, flags: 0, content: NO_ERROR_PAYLOAD })
    if (frames.length > 0) {
      this.#socket.write(encodeFrames(stream.id, frames))
      this.#onProgress()
    }
    if (trailers !== null) this.#onSent(stream)
    else if (stream.piece === null) stream.onChange?.()
    else this.#wait(stream)
  }

  #wait(stream: ServerCallStream): void {
    this.#waiting ??= new Set()
    this.#waiting.add(stream)
  }

  #takePiece(stream: ServerCallStream, frames: Frame[]): void {
    while (stream.piece !== null) {
      const { piece } = stream
      // A window can be negative, because a peer may reduce the window size after data was already sent.
      const size = Math.max(0, Math.min(piece.length, MAX_FRAME_BYTES, stream.window, this.#window))
      if (size === 0 && piece.length > 0) return
      frames.push({ type: FRAME_TYPE.data, flags: 0, content: size === piece.length ? piece : piece.subarray(0, size) })
      stream.window -= size
      this.#window -= size
      stream.piece = size === piece.length ? null : piece.subarray(size)
    }
  }
}
