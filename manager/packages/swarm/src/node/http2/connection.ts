import type { Duplex } from 'node:stream'
import type { OnCall } from './call-stream.ts'
import { FrameReader } from './frame-reader.ts'
import {
  buildControlFrame,
  buildSettingsFrame,
  ERROR_CODE,
  FLAG,
  FRAME_TYPE,
  type Http2ErrorCode,
  MAX_UINT31,
  removePadding,
  SETTING_ID,
} from './frames.ts'
import { type HeaderBlock, HeaderBlockAssembler } from './header-frames.ts'
import { createHeaderReader, type HeaderReader, MalformedHeadersError } from './hpack.ts'
import { FrameSender } from './sender.ts'
import { type ConnectionForStream, INITIAL_WINDOW_BYTES, ServerCallStream } from './stream.ts'

/** The limits and callbacks of one connection. */
export interface Http2ServerConnectionOptions {
  readonly maxStreams: number
  /** The size limit for the headers of one call. */
  readonly maxHeaderBytes: number
  /** How many bytes of a request may be buffered before they are read. */
  readonly roomBytes: number
  readonly onCall: OnCall
  /** Called when a part of a request arrives or a part of an answer goes out. Pings and settings do not count. */
  readonly onProgress: () => void
  /** Called once, when no call is open and no new call is accepted. */
  readonly onEnd: () => void
  /** Returns the time in milliseconds. Only differences between results are used. */
  readonly now: () => number
}

/**
 * The limit on unsent replies to pings, settings and refused calls. The replies are limited by number and not by size,
 * because each reply uses far more memory than its few bytes.
 */
// Limit: replies to pings, settings and refused calls that wait to be sent. Beyond it: the connection is closed.
const MAX_UNSENT_REPLIES = 1024
const UNREAD_REPLIES_ERROR = new Error('the peer asks for more replies than it reads')
/**
 * The burst limit for calls that are reset before they are answered. `ALLOWED_ABORTED_CALLS_PER_MS` is the limit for
 * the sustained rate.
 */
// Limit: calls on a connection that are reset or malformed. Allowed: `MAX_ABORTED_CALL_BURST`, and 33 more each second.
// Beyond it: the connection is closed.
const MAX_ABORTED_CALL_BURST = 1000
const ALLOWED_ABORTED_CALLS_PER_MS = 0.033
/** How long the peer has to close a connection that has ended, in milliseconds. */
const CLOSE_GRACE_MS = 1000

/**
 * The server side of HTTP/2: the part of RFC 9113 that gRPC needs. `node:http2` uses several times the memory and
 * processor time for a mostly idle connection, and a manager has thousands of such connections.
 */
export class Http2ServerConnection implements ConnectionForStream {
  readonly #socket: Duplex
  readonly #options: Http2ServerConnectionOptions
  readonly #lists: HeaderBlockAssembler
  readonly #headers: HeaderReader
  readonly #sender: FrameSender
  readonly #streams = new Map<number, ServerCallStream>()
  #state: 'open' | 'leaving' | 'over' = 'open'
  #hasSettings = false
  #lastId = 0
  /**
   * Three flow-control windows: the receive window of a new stream, the send window of a new stream, and the receive
   * window of the connection.
   */
  #room = INITIAL_WINDOW_BYTES
  #streamWindow = INITIAL_WINDOW_BYTES
  #admitted = INITIAL_WINDOW_BYTES
  #broken = 0
  #brokenAt = 0
  #unsentReplies = 0

  constructor(socket: Duplex, options: Http2ServerConnectionOptions) {
    this.#socket = socket
    this.#options = options
    this.#lists = new HeaderBlockAssembler(4 * options.maxHeaderBytes)
    this.#headers = createHeaderReader({ maxBytes: options.maxHeaderBytes })
    this.#sender = new FrameSender(
      socket,
      (stream) => {
        this.#removeStream(stream)
      },
      options.onProgress,
    )
    const reader = new FrameReader((type, flags, id, content) => {
      if (this.#state !== 'over') this.#onFrame(type, flags, id, content)
    })
    socket.on('data', (chunk: Buffer) => {
      if (this.#state !== 'over') this.#read(reader, chunk)
    })
    socket.on('drain', () => {
      this.#sender.sendWaiting()
    })
    // The connection is destroyed explicitly, because a TLS socket stays open after some errors.
    socket.on('error', () => {
      this.destroy()
    })
    socket.once('close', () => {
      this.#end()
    })
    socket.write(
      buildSettingsFrame([
        [SETTING_ID.maxStreams, options.maxStreams],
        [SETTING_ID.maxHeaderBytes, options.maxHeaderBytes],
        [SETTING_ID.initialWindow, options.roomBytes],
      ]),
    )
  }

  /** Accepts no more calls, and closes the connection when the open calls have ended. */
  close(): void {
    if (this.#state !== 'open') return
    this.#socket.write(buildControlFrame(FRAME_TYPE.goAway, 0, 0, this.#lastId, ERROR_CODE.none))
    this.#closeWhenIdle()
  }

  destroy(): void {
    this.#socket.destroy()
    this.#end()
  }

  #closeWhenIdle(): void {
    if (this.#state === 'open') this.#state = 'leaving'
    if (this.#state === 'leaving' && this.#streams.size === 0) this.#closeSocket()
  }

  #closeSocket(): void {
    this.#end()
    // Destroying the socket at once could discard data that the peer has not read yet.
    const late = setTimeout(() => {
      this.#socket.destroy()
    }, CLOSE_GRACE_MS)
    this.#socket.once('close', () => {
      clearTimeout(late)
    })
    this.#socket.end()
  }

  #end(): void {
    if (this.#state === 'over') return
    this.#state = 'over'
    for (const stream of this.#streams.values()) {
      this.#sender.forget(stream)
      stream.markEnded()
    }
    this.#streams.clear()
    this.#options.onEnd()
  }

  #fail(reason: Http2ErrorCode): void {
    if (this.#state === 'over') return
    this.#socket.write(buildControlFrame(FRAME_TYPE.goAway, 0, 0, this.#lastId, reason))
    this.#closeSocket()
  }

  /**
   * Sends a control frame in reply to the peer, which can request any number of such replies. Closes the connection if
   * too many replies are unsent.
   */
  #reply(frame: Buffer): void {
    this.#unsentReplies += 1
    if (this.#unsentReplies > MAX_UNSENT_REPLIES) {
      // An error is passed, because Node would otherwise create a new error for each pending write.
      this.#socket.destroy(UNREAD_REPLIES_ERROR)
      this.#end()
    } else
      this.#socket.write(frame, () => {
        this.#unsentReplies -= 1
      })
  }

  #removeStream(stream: ServerCallStream): void {
    this.#streams.delete(stream.id)
    this.#sender.forget(stream)
    stream.markEnded()
    if (this.#state === 'leaving') this.#closeWhenIdle()
  }

  // Methods that streams call

  send(stream: ServerCallStream): void {
    if (this.#state !== 'over') this.#sender.send(stream)
  }

  admit(stream: ServerCallStream, bytes: number): void {
    this.#reply(buildControlFrame(FRAME_TYPE.windowUpdate, 0, stream.id, bytes))
  }

  reset(stream: ServerCallStream, reason: number): void {
    if (this.#state === 'over') return
    this.#reply(buildControlFrame(FRAME_TYPE.reset, 0, stream.id, reason))
    this.#removeStream(stream)
  }

  // Handling of incoming frames

  #read(reader: FrameReader, chunk: Buffer): void {
    this.#socket.cork()
    try {
      const reason = reader.read(chunk)
      if (reason !== null) this.#fail(reason)
    } catch {
      // The peer's input has triggered a bug in this code. Only that peer's connection is closed.
      this.destroy()
    }
    this.#socket.uncork()
  }

  #onFrame(type: number, flags: number, id: number, content: Buffer): void {
    const isExpected =
      this.#lists.expects(type, id) && (this.#hasSettings || (type === FRAME_TYPE.settings && (flags & FLAG.ack) === 0))
    const reason = isExpected ? this.#handleFrame(type, flags, id, content) : ERROR_CODE.protocol
    if (reason !== null) this.#fail(reason)
  }

  /** Handles one frame. Returns the error code with which the connection must end, or null. */
  #handleFrame(type: number, flags: number, id: number, content: Buffer): Http2ErrorCode | null {
    switch (type) {
      case FRAME_TYPE.data:
        return this.#onData(flags, id, content)
      case FRAME_TYPE.headers:
        return this.#onHeaders(this.#lists.begin(flags, id, content))
      case FRAME_TYPE.continuation:
        return this.#onHeaders(this.#lists.append(flags, content))
      case FRAME_TYPE.windowUpdate:
        return this.#onWindowUpdate(id, content)
      case FRAME_TYPE.reset:
        return this.#onReset(id, content)
      case FRAME_TYPE.priority:
        if (id === 0) return ERROR_CODE.protocol
        return content.length === 5 ? null : ERROR_CODE.frameSize
      case FRAME_TYPE.settings:
        if (id !== 0) return ERROR_CODE.protocol
        return this.#onSettings((flags & FLAG.ack) !== 0, content)
      case FRAME_TYPE.ping:
        if (id !== 0) return ERROR_CODE.protocol
        if (content.length !== 8) return ERROR_CODE.frameSize
        if ((flags & FLAG.ack) === 0)
          this.#reply(buildControlFrame(FRAME_TYPE.ping, FLAG.ack, 0, content.readUInt32BE(0), content.readUInt32BE(4)))
        return null
      case FRAME_TYPE.goAway:
        if (id !== 0) return ERROR_CODE.protocol
        if (content.length < 8) return ERROR_CODE.frameSize
        this.close()
        return null
      case FRAME_TYPE.push:
        return ERROR_CODE.protocol
      default:
        return null
    }
  }

  #onData(flags: number, id: number, content: Buffer): Http2ErrorCode | null {
    const part = removePadding(flags, content)
    if (id === 0 || id > this.#lastId || part === null) return ERROR_CODE.protocol
    this.#admitted -= content.length
    if (this.#admitted < 0) return ERROR_CODE.flowControl
    if (this.#admitted < INITIAL_WINDOW_BYTES >> 1) {
      this.#reply(buildControlFrame(FRAME_TYPE.windowUpdate, 0, 0, INITIAL_WINDOW_BYTES - this.#admitted))
      this.#admitted = INITIAL_WINDOW_BYTES
    }
    const stream = this.#streams.get(id)
    // The stream was answered or reset while this frame was in flight.
    if (stream === undefined) return null
    if (stream.hasEnded) return this.#resetBroken(stream, ERROR_CODE.streamClosed)
    if (!stream.receive(part, content.length - part.length)) return this.#resetBroken(stream, ERROR_CODE.flowControl)
    if (part.length > 0) this.#options.onProgress()
    return this.#onRequestPart(stream, (flags & FLAG.endStream) !== 0)
  }

  #onRequestPart(stream: ServerCallStream, isLast: boolean): Http2ErrorCode | null {
    // Without a `content-length`, `missing` is NaN, so both comparisons are false.
    if (stream.missing < 0 || (isLast && stream.missing > 0)) return this.#resetBroken(stream, ERROR_CODE.protocol)
    if (isLast) stream.hasEnded = true
    stream.onChange?.()
    return null
  }

  #onHeaders(list: HeaderBlock | Http2ErrorCode | null): Http2ErrorCode | null {
    if (list === null || typeof list === 'number') return list
    const { id, endsStream, block } = list
    const open = this.#streams.get(id)
    let headers: ReturnType<HeaderReader['read']> | undefined
    try {
      headers = this.#headers.read(block, open !== undefined)
    } catch (error) {
      if (!(error instanceof MalformedHeadersError)) return ERROR_CODE.compression
    }
    if (open !== undefined) {
      if (open.hasEnded) return this.#resetBroken(open, ERROR_CODE.streamClosed)
      if (headers === undefined || !endsStream) return this.#resetBroken(open, ERROR_CODE.protocol)
      return this.#onRequestPart(open, true)
    }
    // The stream id is not new. Either the headers are the trailers of a stream that was already answered or reset, or
    // the headers have arrived after GOAWAY.
    if (id <= this.#lastId) return this.#countBroken()
    this.#lastId = id
    if (this.#state !== 'open') return this.#countBroken()
    const stream = new ServerCallStream(id, this.#room, this.#streamWindow, this)
    this.#streams.set(id, stream)
    stream.hasEnded = endsStream
    if (headers === undefined) return this.#resetBroken(stream, ERROR_CODE.protocol)
    if (headers === null) return this.#resetBroken(stream, ERROR_CODE.calm)
    if (this.#streams.size > this.#options.maxStreams) return this.#resetBroken(stream, ERROR_CODE.refused)
    stream.missing = Number(headers['content-length'])
    if (endsStream && stream.missing > 0) return this.#resetBroken(stream, ERROR_CODE.protocol)
    this.#options.onCall(stream, headers)
    return null
  }

  #onSettings(isAck: boolean, content: Buffer): Http2ErrorCode | null {
    if (isAck) {
      this.#room = this.#options.roomBytes
      for (const stream of this.#streams.values()) stream.shrinkWindow(this.#room)
      return content.length === 0 ? null : ERROR_CODE.frameSize
    }
    if (content.length % 6 !== 0) return ERROR_CODE.frameSize
    this.#hasSettings = true
    const before = this.#streamWindow
    for (let at = 0; at < content.length; at += 6) {
      if (content.readUInt16BE(at) === SETTING_ID.initialWindow) this.#streamWindow = content.readUInt32BE(at + 2)
      if (this.#streamWindow > MAX_UINT31) return ERROR_CODE.flowControl
    }
    // The settings are acknowledged before more data is sent, because the peer applies a larger flow-control window
    // only after the acknowledgement.
    this.#reply(buildControlFrame(FRAME_TYPE.settings, FLAG.ack, 0))
    const more = this.#streamWindow - before
    if (more === 0) return null
    for (const stream of this.#streams.values()) stream.window += more
    for (const { window } of this.#streams.values()) if (window > MAX_UINT31) return ERROR_CODE.flowControl
    if (more > 0) this.#sender.sendWaiting()
    return null
  }

  #onWindowUpdate(id: number, content: Buffer): Http2ErrorCode | null {
    if (content.length !== 4) return ERROR_CODE.frameSize
    const bytes = content.readUInt32BE(0) & MAX_UINT31
    if (id > this.#lastId || (id === 0 && bytes === 0)) return ERROR_CODE.protocol
    if (id === 0) return this.#sender.widen(bytes) ? null : ERROR_CODE.flowControl
    const stream = this.#streams.get(id)
    if (stream === undefined) return null
    if (bytes === 0) return this.#resetBroken(stream, ERROR_CODE.protocol)
    return this.#sender.widen(bytes, stream) ? null : this.#resetBroken(stream, ERROR_CODE.flowControl)
  }

  #onReset(id: number, content: Buffer): Http2ErrorCode | null {
    if (content.length !== 4) return ERROR_CODE.frameSize
    if (id === 0 || id > this.#lastId) return ERROR_CODE.protocol
    const stream = this.#streams.get(id)
    if (stream !== undefined) this.#removeStream(stream)
    return this.#countBroken()
  }

  /** Resets a call because of its caller's error. */
  #resetBroken(stream: ServerCallStream, reason: Http2ErrorCode): Http2ErrorCode | null {
    this.reset(stream, reason)
    return this.#countBroken()
  }

  /**
   * Limits the rate of calls that are reset early. Such calls cost the server more than they cost the caller. Without
   * this limit, a caller could start any number of such calls and never reach the limit of open calls.
   */
  #countBroken(): Http2ErrorCode | null {
    const now = this.#options.now()
    // The elapsed time would be negative if the clock was set back, so it is limited to 0.
    const passedMs = Math.max(0, now - this.#brokenAt)
    this.#broken = Math.max(0, this.#broken - passedMs * ALLOWED_ABORTED_CALLS_PER_MS) + 1
    this.#brokenAt = now
    return this.#broken > MAX_ABORTED_CALL_BURST ? ERROR_CODE.calm : null
  }
}
