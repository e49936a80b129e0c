// The HTTP/2 connection of our clients that use Connect, a gRPC library. It closes when it is idle, and avoids a hang
// in Node.

import type { ClientHttp2Session, ClientHttp2Stream } from 'node:http2'
import { Http2SessionManager } from '@connectrpc/connect-node'
import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import { LONGEST_TIMER_MS } from '@leastwise/base/node/clock.ts'
import { USER_AGENT_HEADER } from '@leastwise/base/user-agent.ts'
import { readableAfterClose } from '@leastwise/mtls/http/read-after-close.ts'
import { resetsApart } from '@leastwise/mtls/http/resets-apart.ts'
import { connectionOf } from './private-fields.ts'

/**
 * Connect stops listening to a connection that it has replaced, and destroys it with an error on GOAWAY. An error
 * without a listener would end the process. Calls get the error through their streams.
 */
const ignoreError = (): void => undefined

/** A connection without calls is closed after this time, as in Connect. */
const DEFAULT_IDLE_MS = 15 * 60_000
/** The time for the answer to a ping, as in Connect. */
const DEFAULT_PING_TIMEOUT_MS = 15_000

/** Closes a session that has had no stream for `ms`. Returns a function that must get each stream. */
function closeWhenIdle(session: ClientHttp2Session, ms: number): (stream: ClientHttp2Stream) => void {
  if (ms > LONGEST_TIMER_MS) return () => undefined
  let streams = 0
  const timer = setTimeout(() => {
    if (streams === 0) session.close()
  }, ms).unref()
  session.once('close', () => clearTimeout(timer))
  const onClose = (): void => {
    streams -= 1
    if (streams === 0 && !session.destroyed) timer.refresh()
  }
  return (stream) => {
    streams += 1
    stream.once('close', onClose)
  }
}

/**
 * An HTTP/2 client connection that defers stream resets to a later turn of the event loop. This avoids a hang in Node:
 * see {@link resetsApart}.
 */
export class ClientSession extends Http2SessionManager {
  /** The receive window of each connection. The default is that of HTTP/2. */
  protected readonly windowBytes: number | null = null

  readonly #idleMs: number
  readonly #pingTimeoutMs: number
  readonly #streamCounters = new WeakMap<object, (stream: ClientHttp2Stream) => void>()

  constructor(...[url, pings, options]: ConstructorParameters<typeof Http2SessionManager>) {
    // Connect's idle timer is turned off, and `closeWhenIdle` replaces it. Connect starts that timer also for a
    // connection that has ended, and so keeps the connection in memory.
    super(url, { ...pings, idleConnectionTimeoutMs: Number.POSITIVE_INFINITY }, options)
    this.#idleMs = pings?.idleConnectionTimeoutMs ?? DEFAULT_IDLE_MS
    this.#pingTimeoutMs = pings?.pingTimeoutMs ?? DEFAULT_PING_TIMEOUT_MS
  }

  /** Sets up a connection, once: it gets the listener for errors, our idle timer and the receive window. */
  #watch(session: ClientHttp2Session | undefined): void {
    if (session === undefined) return
    const isWatched = session.listeners('error').includes(ignoreError)
    if (isWatched) return
    session.on('error', ignoreError)
    this.#streamCounters.set(session, closeWhenIdle(session, this.#idleMs))
    if (this.windowBytes !== null) session.setLocalWindowSize(this.windowBytes)
    // After a pause, Connect sends a ping, and waits for its answer or an error. A clean close is neither, so every
    // later call would wait for ever. So a close is reported as an error too.
    session.once('close', () => session.emit('error', new Error('the connection has ended')))
  }

  /**
   * Ends the connection if a request waits too long for the answer to a ping. Connect cancels its own timer when the
   * last earlier call ends. On a silent connection, each later call would then wait until TCP gives up.
   */
  #limitPing(): NodeJS.Timeout | undefined {
    if (this.state() !== 'verifying') return undefined
    const session = connectionOf(this)
    return setTimeout(() => session?.destroy(new Error('a ping has got no answer')), this.#pingTimeoutMs).unref()
  }

  override async connect(): ReturnType<Http2SessionManager['connect']> {
    const state = await super.connect()
    this.#watch(connectionOf(this))
    return state
  }

  override async request(
    ...[method, path, headers, options]: Parameters<Http2SessionManager['request']>
  ): ReturnType<Http2SessionManager['request']> {
    const requesting = super.request(method, path, { ...USER_AGENT_HEADER, ...headers }, options)
    const pingLimit = this.#limitPing()
    const stream = await requesting.finally(() => clearTimeout(pingLimit))
    // A connection has ids for 2^30 calls. After that, Node keeps it open, and fails each call.
    if (errorCodeOf(stream.errored) === 'ERR_HTTP2_OUT_OF_STREAMS') this.abort(new Error('no stream id is left'))
    this.#watch(stream.session as ClientHttp2Session | undefined)
    // A destroyed stream has no session. `this` is never a key, so such a stream is not counted.
    this.#streamCounters.get(stream.session ?? this)?.(stream)
    return readableAfterClose(resetsApart(stream))
  }

  /** Aborts all calls, in a later turn of the event loop. */
  override abort(reason: Error): void {
    setImmediate(() => {
      super.abort(reason)
    })
  }
}
