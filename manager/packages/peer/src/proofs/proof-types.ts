import type { IncomingMessage } from 'node:http'
import type { Http2ServerRequest } from 'node:http2'
import type { Peer } from '../tls/service-connections.ts'
import type { Refusal } from '../tls/service-types.ts'

/** The node that has signed a request. */
export interface RequestPeer extends Peer {
  /**
   * Aborts when the node is evicted or changes its role, when the certificate of the proof expires or is withdrawn, and
   * when the verifier is closed. A certificate renewal does not abort the signal. Use the signal to close a WebSocket
   * or a streaming response.
   *
   * All requests with one certificate share one signal, so remove your listener when the connection ends.
   * `addAbortSignal(peer.signal, socket)` of `node:stream` does both.
   */
  readonly signal: AbortSignal
}

/** Options of {@link RequestVerifier.peerOf}. */
export interface PeerOfOptions {
  /**
   * The raw request body. Pass it if a body parser has already read the request. With this option, a proof without a
   * body digest is refused, unless the body is empty.
   */
  readonly body?: string | Uint8Array
  /** The largest body that `peerOf` reads by itself. The default is 1 MiB. */
  readonly maxBodyBytes?: number
  /**
   * The highest age of a proof for a request with a body. A proxy may hold such a request until the whole body has
   * arrived. The default and the maximum is 15 minutes.
   */
  readonly maxUploadAgeMs?: number
  /**
   * The origin that this request's proof must name, or a list of them. It replaces the option `origin` of the manager or
   * node. Never take it from the request unchecked: the caller could then pass on a proof for another server.
   */
  readonly origin?: string | readonly string[]
  /**
   * The path and query with which the request arrived, such as `ctx.originalUrl` of Koa. Pass it if a router has
   * rewritten the request's URL. Express and Fastify need no such option.
   */
  readonly url?: string
  /**
   * Called with the reason for the refusal before `peerOf` returns `null`. If this callback throws, the error becomes
   * an uncaught exception.
   */
  readonly onRefused?: (refusal: Refusal) => void
  /**
   * Sets a header of the response. `peerOf` tells its time in that header if the proof does not fit its clock, and
   * `http.fetch` then repeats the request. Pass it with a `Request` of `fetch`. With `node:http` and `node:http2`,
   * `peerOf` finds the response by itself.
   */
  readonly setHeader?: (name: string, value: string) => void
}

/** Verifies the proofs that nodes send with their requests. */
export interface RequestVerifier {
  /**
   * Returns the node that made this request, or `null` if the request has no valid proof. The event `peer-refused`
   * reports each invalid proof. Pass a request of `node:http`, `node:http2` or Express, the request of an `upgrade`
   * event, `request.raw` of Fastify, `ctx.req` of Koa, or a `Request` of `fetch`.
   *
   * - **Origin.** The proof must name the option `origin`, or else the origin of a manager's `url`. No header of the
   *   request changes that.
   * - **Body.** If the proof has a digest, `peerOf` reads the body and checks it. The whole body stays readable for
   *   later code, also after a refusal. Call `peerOf` before a body parser, or pass `body`.
   * - **Once.** A second request with the same proof is refused, and so is a proof that was created before this
   *   verifier started. A second call with the same request object is allowed.
   * - **Time.** A proof is valid for a minute by the manager's clock, and for 15 minutes if the request has a body. If
   *   it is dated up to 5 seconds ahead, the call waits until that time.
   * - **Not now.** A node's proof cannot be checked during a shutdown, for example. For a request of `node:http` or
   *   `node:http2`, the result is then `null`, and the application's answer gets the status 503. So does the answer
   *   to a request that has waited for the start of this verifier. For that request, `peerOf` never throws.
   *
   * @throws ClusterError `PROOF_CHECK_UNAVAILABLE` if a node has signed a `Request` of `fetch`, but the proof cannot be
   * checked now. Answer with HTTP 503. The error has `statusCode: 503`.
   * @throws TypeError if no origin is configured.
   *
   * @example
   * ```ts
   * import { openManager } from 'leastwise'
   * import { openAgent } from 'leastwise/agent'
   *
   * const manager = await openManager({ directory: 'manager', listen: '127.0.0.1:0', origin: 'https://app.example' })
   * const { token } = await manager.tokens.create({ role: 'worker' })
   * const agent = await openAgent({ directory: 'agent', managers: [manager.address], token })
   *
   * const sent = { method: 'POST', url: 'https://app.example/jobs', body: 'done' }
   * const request = new Request(sent.url, { ...sent, headers: await agent.http.headers(sent) })
   * assert.equal((await manager.http.peerOf(request))?.nodeId, agent.id)
   * assert.equal(await request.text(), 'done')
   * await agent.close()
   * await manager.close()
   * ```
   */
  readonly peerOf: (
    request: Http2ServerRequest | IncomingMessage | Request,
    options?: PeerOfOptions,
  ) => Promise<RequestPeer | null>
}

/**
 * Signs the requests of a node or manager, and verifies those of other nodes. This also works through a proxy that terminates TLS.
 */
export interface NodeHttp extends RequestVerifier {
  /**
   * Like the global `fetch`, with a proof of the method, the URL and the body. It hashes the whole body before it sends.
   * It uses `HTTPS_PROXY` and `NO_PROXY`, unless `init` has a `dispatcher`.
   *
   * If the server refuses the proof only because of its time, the request is repeated once, dated by the server's clock.
   * If the request has waited while the server restarted, only `GET`, `HEAD` and `OPTIONS` get a new proof. Any other
   * request ends with the status 503.
   *
   * By default a redirect is returned and not followed, because a proxy could otherwise get a proof for any path. With
   * `redirect: 'follow'` in `init`, redirects within the origin are followed, each with a new proof.
   *
   * @throws the errors of {@link NodeHttp.headers} and of `fetch`.
   *
   * @example
   * ```ts
   * import { once } from 'node:events'
   * import { createServer } from 'node:http'
   * import type { AddressInfo } from 'node:net'
   *
   * const server = createServer((request, response) => response.end(request.headers['dpop'] ? 'signed' : 'unsigned'))
   * await once(server.listen(0, '127.0.0.1'), 'listening')
   * const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/jobs`
   *
   * const response = await agent.http.fetch(url, { method: 'POST', body: 'done' })
   * assert.equal(await response.text(), 'signed') // a real server verifies the proof with http.peerOf
   * server.close()
   * ```
   */
  readonly fetch: (input: Request | URL | string, init?: RequestInit) => Promise<Response>
  /**
   * Returns the headers that prove one request, for another HTTP or WebSocket client. Call it again for each retry.
   *
   * @param request - `url` is absolute, with its query. Without `body` the proof is valid with any body, so pass `''`
   * for a request that has none.
   * @throws ClusterError `NODE_CLOSED`, `MANAGER_NOT_RUNNING`, `PROOF_TOO_LARGE`.
   * @throws SwarmError `NODE_EVICTED`.
   */
  readonly headers: (request: {
    readonly method: string
    readonly url: URL | string
    readonly body?: string | Uint8Array
  }) => Promise<Record<string, string>>
}
