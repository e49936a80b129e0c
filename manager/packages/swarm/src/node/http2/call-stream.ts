import type { IncomingHttpHeaders, OutgoingHttpHeaders, ServerHttp2Stream } from 'node:http2'

/** The server's view of one call, for either HTTP/2 implementation. */
export interface CallStream {
  /** True if the call was reset, is fully answered, or has lost its connection. */
  readonly isOver: boolean
  /** True if the whole request has been read. */
  readonly isRead: boolean
  /** Returns the request bytes that have arrived since the last call, or null if there are none. */
  take(): Uint8Array | null
  /**
   * Called when more of the request has arrived, when there is room for more of the answer, and when the call is over.
   */
  onChange: (() => void) | null
  /** Calls back once when the call is over. */
  whenOver(listener: () => void): void
  /** Sets the response headers. The headers are sent with the first piece of the body, or when the answer ends. */
  respond(headers: OutgoingHttpHeaders): void
  /** Writes a piece of the answer. Do not call it while {@link isFull} is true. */
  write(piece: Uint8Array): void
  /** True if the caller has not read enough of the answer yet. Wait for {@link onChange}. */
  readonly isFull: boolean
  /** Ends the answer and the call. A caller that is still sending its request is told to stop. */
  end(trailers: () => OutgoingHttpHeaders, last?: Uint8Array): void
  /** Answers with only an HTTP status. */
  refuse(status: number): void
  /** Resets the call. `reason` is an HTTP/2 error code. Default: `NO_ERROR`. */
  close(reason?: number): void
}

/** Called for each new call. */
export type OnCall = (call: CallStream, headers: IncomingHttpHeaders) => void

/**
 * Wraps a stream of `node:http2`.
 *
 * @param onProgress - Called when a part of the request is read, and when a piece of the answer has gone out.
 */
export function toCallStream(stream: ServerHttp2Stream, onProgress: () => void = () => undefined): CallStream {
  let trailersOf = (): OutgoingHttpHeaders => ({})
  const change = (): void => {
    call.onChange?.()
  }
  // The reset is deferred, because this code may run while `node:http2` processes input from the same caller. Resetting
  // a stream is unsafe at that time.
  const close = (reason?: number): void => {
    setImmediate(() => {
      stream.close(reason)
    })
  }
  const call: CallStream = {
    get isOver() {
      return stream.destroyed || stream.closed
    },
    get isRead() {
      return stream.readableEnded
    },
    take: () => {
      const part = stream.read() as Uint8Array | null
      if (part !== null) onProgress()
      return part
    },
    onChange: null,
    whenOver: (listener) => {
      stream.once('close', listener)
    },
    respond: (headers) => {
      stream.respond(headers, { waitForTrailers: true })
      stream.once('wantTrailers', () => {
        stream.sendTrailers(trailersOf())
        onProgress()
        if (!stream.readableEnded) close()
      })
    },
    write: (piece) => {
      stream.write(piece, onProgress)
    },
    get isFull() {
      return stream.writableNeedDrain
    },
    end: (trailers, last) => {
      trailersOf = trailers
      if (last === undefined) stream.end()
      else stream.end(last)
    },
    refuse: (status) => {
      stream.respond({ ':status': status }, { endStream: true })
    },
    close,
  }
  stream.on('readable', change).on('end', change).on('drain', change).on('close', change)
  return call
}
