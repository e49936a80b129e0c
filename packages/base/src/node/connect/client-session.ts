import type { ClientHttp2Session } from 'node:http2'
import { Http2SessionManager } from '@connectrpc/connect-node'
import { USER_AGENT_HEADER } from '../../user-agent.ts'
import { readableAfterClose } from '../read-after-close.ts'
import { resetsApart } from '../resets-apart.ts'
import { connectionOf } from './private-fields.ts'

/**
 * Connect stops listening to a connection that it has replaced, and destroys it with an error on GOAWAY. An error
 * without a listener would end the process. Calls get the error through their streams.
 */
const ignoreError = (): void => undefined

/**
 * An HTTP/2 client connection that defers stream resets to a later turn of the event loop. This avoids a hang in Node:
 * see {@link resetsApart}.
 */
export class ClientSession extends Http2SessionManager {
  /** The receive window of each connection. The default is that of HTTP/2. */
  protected readonly windowBytes: number | null = null

  #watch(session: ClientHttp2Session | undefined): void {
    if (session?.listeners('error').includes(ignoreError) !== false) return
    session.on('error', ignoreError)
    if (this.windowBytes !== null) session.setLocalWindowSize(this.windowBytes)
    // After a pause Connect sends a ping, and waits for its answer or an error. A clean close is neither, so every
    // later call would wait for ever.
    session.once('close', () => session.emit('error', new Error('the connection has ended')))
  }

  override async connect(): ReturnType<Http2SessionManager['connect']> {
    const state = await super.connect()
    this.#watch(connectionOf(this))
    return state
  }

  override async request(
    ...[method, path, headers, options]: Parameters<Http2SessionManager['request']>
  ): ReturnType<Http2SessionManager['request']> {
    const stream = await super.request(method, path, { ...USER_AGENT_HEADER, ...headers }, options)
    this.#watch(stream.session as ClientHttp2Session | undefined)
    return readableAfterClose(resetsApart(stream))
  }

  /** Aborts all calls, in a later turn of the event loop. */
  override abort(reason: Error): void {
    setImmediate(() => {
      super.abort(reason)
    })
  }
}
