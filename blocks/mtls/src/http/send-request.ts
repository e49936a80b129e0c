// Our HTTP client for outside servers, such as a registry or Vault. It limits the size of a response, and can use a
// forward proxy. `choose-route.ts` then tries the direct route and the proxy. A route calls `commit` to stop the other.
// So `commit` here means to settle on one route, and has nothing to do with the commit of a block.

import { once } from 'node:events'
import type { Agent, ClientRequest, IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { RequestOptions } from 'node:https'
import type { Socket } from 'node:net'
import { pipeline } from 'node:stream'
import type { ConnectionOptions, TLSSocket } from 'node:tls'
import { createDeadline } from '@leastwise/base/async/deadline.ts'
import { awaitUnlessAborted } from '@leastwise/base/async/signals.ts'
import { errorCodeOf } from '@leastwise/base/errors/coded-errors.ts'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { USER_AGENT_HEADER } from '@leastwise/base/user-agent.ts'
import { sendDirectlyOrThroughProxy } from './choose-route.ts'
import { httpModuleFor, openProxyTunnel, ProxyRefusal, startTlsInTunnel } from './proxy-tunnel.ts'
import { findProxy, type ProxyAddress, portOf } from './proxy-variables.ts'
import { mockableRequestOnOwnRoute, verifyOnAnyRoute } from './replaced-agents.ts'

/** Options of {@link sendHttpRequest}. */
export interface HttpRequestOptions {
  /** The default is `GET`, which may be sent more than once. A `POST` is sent at most once. */
  readonly method?: 'GET' | 'POST'
  /** The names are in lower case. */
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Uint8Array
  /** Reading stops after `maxBytes + 1` bytes of the response's body. So a longer body shows by its length. */
  readonly maxBytes: number
  /** The deadline of the whole request, from connecting to the last byte. */
  readonly signal: AbortSignal
  /** Leaves the body empty if the status is 300 or higher. */
  readonly skipErrorBody?: boolean
  /** Whether the request or its response holds a secret. Without TLS, such a request never goes to a proxy. */
  readonly hasSecret?: boolean
  /** Keeps the direct connection of a `GET` open for later requests with the same TLS options. */
  readonly keepAlive?: boolean
  /**
   * The TLS options for the server, on both routes. Without them, the platform's `fetch` sends the direct request, so
   * that the application's global dispatcher applies.
   */
  readonly tls?: ConnectionOptions
}

/** The response of a server. */
export interface HttpResponse {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer<ArrayBuffer>
}

// Limit: time to connect to a server through the proxy. Beyond it: the error of the direct connection.
const PROXY_CONNECT_TIMEOUT_MS = 5000
/** For each server. Active connections have no limit, because requests that hang could occupy all of them. */
const MAX_IDLE_CONNECTIONS = 4

const poolsByProtocol = new Map<string, Agent>()

function poolFor(url: URL): Agent {
  const pool =
    poolsByProtocol.get(url.protocol) ??
    new (httpModuleFor(url).Agent)({ keepAlive: true, maxFreeSockets: MAX_IDLE_CONNECTIONS })
  poolsByProtocol.set(url.protocol, pool)
  return pool
}

const hasSecretInClear = (url: URL, { hasSecret }: HttpRequestOptions): boolean =>
  url.protocol !== 'https:' && (hasSecret === true || url.username !== '' || url.password !== '')

async function readBody(stream: AsyncIterable<Uint8Array> | null, maxBytes: number): Promise<Buffer<ArrayBuffer>> {
  const parts: Uint8Array[] = []
  let length = 0
  // Leaving the loop closes the stream.
  for await (const part of stream ?? []) {
    parts.push(part)
    length += part.length
    if (length > maxBytes) break
  }
  return Buffer.concat(parts, Math.min(length, maxBytes + 1))
}

/** Adds `authorizationError` to the error with which TLS has refused the server's certificate. */
function markIfUntrusted(error: Error, socket: Socket | null): Error {
  const authorizationError: unknown = (socket as TLSSocket | null)?.authorizationError
  // Node stores the code of its refusal there, or else the message. A different error has another cause.
  const isUntrusted = authorizationError === (errorCodeOf(error) ?? error.message)
  return isUntrusted ? Object.assign(error, { authorizationError }) : error
}

async function sendWithFetch(url: URL, request: HttpRequestOptions, commit: () => void): Promise<HttpResponse> {
  const { method = 'GET', headers = {}, body = null, signal } = request
  const response = await fetch(url, { method, headers, body, signal, redirect: 'manual' } as RequestInit)
  commit()
  const isSkipped = request.skipErrorBody === true && response.status >= 300
  if (isSkipped) await response.body?.cancel()
  const content = await readBody(isSkipped ? null : response.body, request.maxBytes)
  return { status: response.status, headers: Object.fromEntries(response.headers), body: content }
}

/** Calls `commit` when a new connection has reached the server. A reused connection commits only at its response. */
function commitWhenConnected(outgoing: ClientRequest, url: URL, method: string, commit: () => void): void {
  outgoing.once('socket', (socket) => {
    // After an abort at the end of a response, Node removes its own listener before the socket emits its error. Without
    // this listener, that error would end the process.
    if (!outgoing.reusedSocket) socket.on('error', () => undefined)
    // A firewall may accept a TCP connection, and cut it later. So a GET without TLS commits only at its response. With
    // TLS, a request commits at the handshake. A POST without TLS commits on connecting, so that it is sent only once.
    if (url.protocol !== 'https:' && method === 'GET') return
    if (!outgoing.reusedSocket) socket.once(url.protocol === 'https:' ? 'secureConnect' : 'connect', commit)
  })
}

/** An object store sends a compressed file as it is, also to a client that has not asked for compression. */
function decompressed(response: IncomingMessage): AsyncIterable<Uint8Array> {
  if (response.headers['content-encoding'] !== 'gzip') return response
  return pipeline(response, process.getBuiltinModule('node:zlib').createGunzip(), () => undefined)
}

/** @param commit - Is called as soon as no other route may send the request. */
async function sendWithNode(
  url: URL,
  request: HttpRequestOptions,
  connection: RequestOptions,
  commit: () => void = () => undefined,
): Promise<HttpResponse> {
  const { method = 'GET', headers, signal } = request
  const options = { ...connection, method, headers, signal }
  // A package of the application may replace the agent of a request. That must not redirect a tunnel or a secret
  // without TLS. Such a request keeps its own route, although an HTTP mock in the application's tests still sees it.
  const needsOwnRoute = connection.createConnection !== undefined || hasSecretInClear(url, request)
  const outgoing = needsOwnRoute
    ? mockableRequestOnOwnRoute(options, url)
    : verifyOnAnyRoute((finalOptions) => httpModuleFor(url).request(url, finalOptions), options)
  commitWhenConnected(outgoing, url, method, commit)
  const response = await new Promise<IncomingMessage | null>((resolve, reject) => {
    outgoing.on('response', resolve).on('error', (error) => {
      const wasClosedWhileIdle = outgoing.reusedSocket && errorCodeOf(error) === 'ECONNRESET'
      if (wasClosedWhileIdle) resolve(null)
      else reject(markIfUntrusted(error, outgoing.socket))
    })
    outgoing.end(request.body)
  })
  // The server has just closed this idle connection. Each retry removes one such connection from the pool.
  if (response === null) return await sendWithNode(url, request, connection, commit)
  commit()
  const { statusCode: status = 0 } = response
  const isSkipped = request.skipErrorBody === true && status >= 300
  if (isSkipped) response.destroy()
  const bodyStream = isSkipped ? null : decompressed(response)
  return { status, headers: response.headers, body: await readBody(bodyStream, request.maxBytes) }
}

/** Each request has its own tunnel, which closes when the signal aborts. */
async function sendThroughProxy(
  proxy: ProxyAddress,
  url: URL,
  request: HttpRequestOptions,
  commit: () => void,
): Promise<HttpResponse> {
  const connect = async (): Promise<Socket> => {
    const tunnel = await openProxyTunnel(proxy, url.hostname, portOf(url), request.signal).catch((cause: unknown) => {
      // The cause is dropped, so that an untrusted certificate of the proxy does not count as that of the server.
      throw cause instanceof ProxyRefusal ? cause : new Error('the proxy does not answer')
    })
    if (url.protocol !== 'https:') return tunnel
    const secure = startTlsInTunnel(tunnel, url.hostname, request.tls ?? {}).on('error', () => undefined)
    await once(secure, 'secureConnect').catch((error: unknown) => {
      throw markIfUntrusted(error as Error, secure)
    })
    return secure
  }
  using limit = createDeadline(request.signal, PROXY_CONNECT_TIMEOUT_MS, systemClock)
  const socket = await awaitUnlessAborted(connect(), limit.signal)
  request.signal.throwIfAborted()
  // A POST must not go out twice, so the direct attempt ends before this one sends it.
  if (request.method === 'POST') commit()
  const defaultPort = url.protocol === 'https:' ? 443 : 80
  return await sendWithNode(url, request, { createConnection: () => socket, defaultPort })
}

/**
 * Sends one HTTP request with the project's `User-Agent`, and follows no redirect. If the server cannot be reached
 * directly, the request goes through the forward proxy that the environment names.
 *
 * @throws the reason of the signal, or the error of the connection. That error has the property `authorizationError` if
 *   the server's certificate is not trusted under the option `tls`.
 */
export async function sendHttpRequest(url: URL, options: HttpRequestOptions): Promise<HttpResponse> {
  const { method, tls, signal } = options
  const request = { ...options, headers: { ...USER_AGENT_HEADER, ...options.headers } }
  const mustAvoidProxy = hasSecretInClear(url, options)
  const namedProxy = mustAvoidProxy ? null : findProxy(url)
  // An invalid proxy variable, such as that of a SOCKS proxy, must not stop a direct request.
  const proxy = namedProxy === 'invalid' ? null : namedProxy
  const sendDirectly = async (routeSignal: AbortSignal, commit: () => void): Promise<HttpResponse> => {
    // `fetch` does not tell whether it has sent a POST, so it cannot share one with a second route.
    const isPostOnTwoRoutes = proxy !== null && method === 'POST'
    // Nor does it get a secret without TLS, because the application's global dispatcher may be a proxy.
    const canUseFetch = tls === undefined && !mustAvoidProxy && !isPostOnTwoRoutes
    if (canUseFetch) return await sendWithFetch(url, { ...request, signal: routeSignal }, commit)
    // A POST gets a new connection, because it could not be repeated after an idle connection has closed.
    const usesPool = options.keepAlive === true && method !== 'POST'
    // With `agent: false`, Node opens a connection for this request alone.
    const agent = usesPool ? poolFor(url) : false
    return await sendWithNode(url, { ...request, signal: routeSignal }, { ...tls, agent }, commit)
  }
  try {
    signal.throwIfAborted()
    if (proxy === null) return await sendDirectly(signal, () => undefined)
    return await sendDirectlyOrThroughProxy(
      url,
      signal,
      sendDirectly,
      async (routeSignal, commit) => await sendThroughProxy(proxy, url, { ...request, signal: routeSignal }, commit),
    )
  } catch (error) {
    signal.throwIfAborted()
    throw error
  }
}
