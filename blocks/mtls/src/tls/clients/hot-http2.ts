// An HTTP/2 client that follows the renewals of a certificate. A `HotTls` holds the current certificate and roots.

import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  type ClientSessionOptions,
  type ClientSessionRequestOptions,
  connect,
  type OutgoingHttpHeaders,
} from 'node:http2'
import { checkNotPolluted, copySettings, OBJECT, optional, type Rules, readOptions } from '@leastwise/base'
import { readableAfterClose } from '../../http/read-after-close.ts'
import { resetsApart } from '../../http/resets-apart.ts'
import { onDrainNotice } from '../connections/drain-session.ts'
import { SERVER_NAME } from '../connections/tls-rules.ts'
import type { ManagerServerName } from '../options/tls-options.ts'
import type { HotTls } from '../renewal/hot-tls-types.ts'

/** Options of {@link hotHttp2}. */
export interface HotHttp2Options {
  /** The name that the server's certificate must have. The default is `swarm-manager`. */
  readonly servername?: ManagerServerName
  readonly session?: Omit<ClientSessionOptions, 'createConnection' | 'protocol'>
}

const HTTP2_RULES: Rules<HotHttp2Options> = { servername: SERVER_NAME, session: optional(OBJECT) }

/**
 * An HTTP/2 client for one server, which sends new requests over one session at a time. connect-node accepts it as the
 * option `sessionManager`.
 */
export interface HotHttp2 {
  /** The origin of the server, such as `https://127.0.0.1:4242`. */
  authority: string
  /** Returns the current session, and opens one if needed. Call it for each request. */
  readonly session: () => ClientHttp2Session
  /** Starts a request on the current session. */
  readonly request: (
    method: string,
    path: string,
    headers: OutgoingHttpHeaders,
    options: Omit<ClientSessionRequestOptions, 'signal'>,
  ) => Promise<ClientHttp2Stream>
  /** Does nothing. connect-node requires this method. */
  readonly notifyResponseByteRead: (stream: ClientHttp2Stream) => void
  /** Closes the session after its open streams have ended, and detaches the client from the {@link HotTls}. */
  readonly close: () => void
}

interface CountedSession {
  readonly session: ClientHttp2Session
  /** Closes the session when its last request is done. */
  readonly finish: () => void
}

/** Lets a request that is aborted before its connection is established end at once, by a call of `endRequest`. */
function endAtOnceWhileConnecting(
  session: ClientHttp2Session,
  stream: ClientHttp2Stream,
  endRequest: () => void,
): void {
  const destroy = stream.destroy.bind(stream)
  stream.destroy = (error) => {
    destroy(error)
    // Otherwise the next request would wait for the same pending connection.
    if (session.connecting) endRequest()
    return stream
  }
  const close = stream.close.bind(stream)
  stream.close = (code, callback) => {
    close(code, callback)
    // Node would keep the closed stream until the connection is established.
    if (session.connecting) stream.destroy()
  }
}

/**
 * Counts the open requests of a session, so that the session closes only after the last one. Closing it earlier would
 * fail the requests that wait for the connection or for a free stream.
 *
 * @param giveUp - Called if the last request is aborted before the connection is established.
 */
function countRequests(session: ClientHttp2Session, authority: string, giveUp: () => void): CountedSession {
  let openRequests = 0
  let isRetired = false
  const request = session.request.bind(session)
  session.request = (headers = {}, requestOptions) => {
    // Node itself omits the brackets of an IPv6 address, which some servers refuse.
    const headersWithAuthority =
      Array.isArray(headers) || 'host' in headers
        ? headers
        : { ':authority': authority, ...(headers as OutgoingHttpHeaders) }
    // Both wrappers avoid faults of Node: a reset that hangs the process, and an error after a complete response.
    const stream = readableAfterClose(resetsApart(request(headersWithAuthority, requestOptions)))
    openRequests += 1
    let isOver = false
    const endRequest = (): void => {
      if (isOver) return
      isOver = true
      openRequests -= 1
      if (openRequests > 0) return
      if (session.connecting) giveUp()
      else if (isRetired) session.close()
    }
    stream.once('close', endRequest)
    endAtOnceWhileConnecting(session, stream, endRequest)
    return stream
  }
  return {
    session,
    finish: () => {
      isRetired = true
      if (openRequests === 0) session.close()
    },
  }
}

/**
 * Creates a `node:http2` client that always uses the current identity of `hot`. After the identity has changed, or the
 * server has announced a shutdown, requests use a new session. The old session closes when its streams have ended.
 *
 * @param authority - The server's URL. The default port is 443.
 */
export function hotHttp2(hot: HotTls, authority: string | URL, options: HotHttp2Options = {}): HotHttp2 {
  const url = new URL(authority)
  checkNotPolluted('servername')
  const { servername, session: settings } = copySettings(readOptions('hotHttp2', options, HTTP2_RULES))
  let current: CountedSession | null = null

  const dial = () => {
    // An IPv6 address has brackets in a URL.
    const host = url.hostname.replace(/^\[(.*)\]$/u, '$1')
    const where = { host, port: url.port === '' ? 443 : Number(url.port) }
    return hot.dial(servername === undefined ? where : { ...where, servername })
  }
  const open = (): CountedSession => {
    const socket = dial()
    const giveUp = (): void => {
      if (current === opened) current = null
      socket.destroy()
    }
    const opened = countRequests(connect(url, { ...settings, createConnection: () => socket }), url.host, giveUp)
    // The session's error is ignored, because each affected request reports its own error.
    opened.session.on('error', () => undefined)
    const finish = (): void => {
      if (current === opened) current = null
      opened.finish()
    }
    // The session is retired when the server announces that it will close, or when `hot` drains this connection.
    onDrainNotice(opened.session, finish)
    socket.once('secureConnect', () => {
      hot.finishWith(socket, finish)
    })
    return opened
  }
  const session = (): ClientHttp2Session => {
    if (current === null || current.session.closed || current.session.destroyed) current = open()
    return current.session
  }
  const retire = (): void => {
    current?.finish()
    current = null
  }
  // `hot` calls `swap` after each change of the certificate or the roots.
  const stopFollowing = hot.follow({ swap: retire })
  return {
    authority: url.origin,
    session,
    request: async (method, path, headers, requestOptions) =>
      session().request({ ...headers, ':method': method, ':path': path }, requestOptions),
    notifyResponseByteRead: () => undefined,
    close: () => {
      stopFollowing()
      retire()
    },
  }
}
