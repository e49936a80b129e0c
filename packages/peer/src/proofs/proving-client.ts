import { randomUUID } from 'node:crypto'
import { awaitUnlessAborted } from '@leastwise/base'
import { validateOptions } from '@leastwise/contract'
import { createProofDating, type ProofDate, type SentProof, type SignerClock } from './proof-dating.ts'
import { createProofSigner, hashContent, PROOF_HEADER, type SignProof } from './proof-format.ts'
import type { NodeHttp } from './proof-types.ts'
import { HTTP_METHOD_PATTERN, parseRequestUrl } from './proof-url.ts'
import { fetchWithProxy } from './proxied-fetch.ts'

type SigningIdentity = Parameters<typeof createProofSigner>[0]

export interface SigningHttpClientOptions {
  /**
   * Returns the signing identity. The result is the same object until there are new credentials. Throws after the node
   * or manager has stopped.
   */
  readonly identity: () => SigningIdentity
  readonly clock: SignerClock
  /** Called before each proof. If it returns a promise, the proof waits for it. */
  readonly beforeSigning?: () => Promise<void> | null
}

// Limit (Proofs of requests): redirects that `http.fetch` follows | $ | `TypeError`, as in `fetch`
const MAX_REDIRECTS = 20
const REDIRECT_STATUSES: ReadonlySet<number> = new Set([301, 302, 303, 307, 308])
const BODY_HEADERS = ['content-encoding', 'content-language', 'content-length', 'content-location', 'content-type']

interface OutgoingRequest {
  readonly url: string
  readonly method: string
  readonly headers: Headers
  readonly body: Uint8Array<ArrayBuffer> | null
}

/**
 * Returns the request that follows a redirect, by the rules of `fetch`. Returns null unless the response is a redirect
 * within the origin. A server could otherwise obtain a proof for another server.
 */
function toRedirectedRequest(sent: OutgoingRequest, { status, headers: answered }: Response): OutgoingRequest | null {
  const location = REDIRECT_STATUSES.has(status) ? answered.get('location') : null
  // `Headers` decodes bytes as Latin-1, but servers send a location in UTF-8.
  const target = location === null ? null : URL.parse(Buffer.from(location, 'latin1').toString(), sent.url)
  if (target?.origin !== new URL(sent.url).origin) return null
  const becomesGet = status === 303 ? sent.method !== 'HEAD' : status < 303 && sent.method === 'POST'
  if (!becomesGet) return { ...sent, url: target.href }
  const headers = new Headers(sent.headers)
  for (const name of BODY_HEADERS) headers.delete(name)
  return { url: target.href, method: 'GET', headers, body: null }
}

export function createSigningHttpClient(options: SigningHttpClientOptions): Pick<NodeHttp, 'fetch' | 'headers'> {
  const { identity, clock, beforeSigning } = options
  const signers = new WeakMap<SigningIdentity, Promise<SignProof>>()
  const dating = createProofDating(clock)

  /** Checks a request, and returns a function that makes its proof. All proofs of that function have one id. */
  const prepare = async (call: string, { method, url, body }: Parameters<NodeHttp['headers']>[0]) => {
    if (!HTTP_METHOD_PATTERN.test(method)) throw new TypeError(`${call}: method has to be an HTTP method, such as GET`)
    const target = parseRequestUrl(call, url)
    await clock.settled?.()
    await beforeSigning?.()
    const own = identity()
    const signer = signers.get(own) ?? createProofSigner(own)
    signers.set(own, signer)
    const sign = await signer
    const [id, bodyDigest] = [randomUUID(), body === undefined ? undefined : hashContent(body)]
    return {
      origin: new URL(target.resource).origin,
      prove: async (date: ProofDate) => await sign({ method: method.toUpperCase(), target, bodyDigest, id, ...date }),
    }
  }

  return {
    headers: async (request) => {
      validateOptions('http.headers', request, { method: 'a string', url: 'anything', body: 'a string or bytes?' })
      const { origin, prove } = await prepare('http.headers', request)
      return { [PROOF_HEADER]: await prove(dating.date(origin, true)) }
    },
    fetch: async (input, init = {}) => {
      // `Request` is used because it encodes every kind of body and sets the matching content type.
      const request = new Request(input, init)
      // The caller's signal is used directly. `request.signal` would stop following it when `request` is
      // garbage-collected.
      const signal = init.signal ?? (input instanceof Request ? input.signal : null)
      const unlessAborted = async <T>(work: Promise<T>): Promise<T> =>
        await (signal === null ? work : awaitUnlessAborted(work, signal))
      const body = request.body === null ? null : new Uint8Array(await unlessAborted(request.arrayBuffer()))
      const redirect = request.redirect === 'error' ? 'error' : 'manual'
      let sent: OutgoingRequest = {
        url: request.url,
        method: request.method.toUpperCase(),
        headers: request.headers,
        body,
      }
      for (let redirects = 0; ; redirects += 1) {
        const { url, ...parts } = sent
        const { origin, prove } = await unlessAborted(
          prepare('http.fetch', { url, method: parts.method, body: parts.body ?? '' }),
        )
        const send = async (date: ProofDate): Promise<Response> => {
          parts.headers.set(PROOF_HEADER, await prove(date))
          return await fetchWithProxy(url, { ...init, ...parts, redirect, signal })
        }
        let date: SentProof = { ...dating.date(origin, false), isUpload: (parts.body?.length ?? 0) > 0, refusedBy: [] }
        let response = await send(date)
        // Each further proof has the id and the instant of the first, so no verifier accepts two of them.
        while (dating.learn(origin, response)) {
          const again = await unlessAborted(dating.redate(origin, date, response))
          if (again === null) break
          await response.body?.cancel().catch(() => undefined)
          date = { ...date, ...again }
          response = await send(date)
        }
        // Only `init` can ask for redirects, because `follow` is also the default of each `Request`.
        const next = init.redirect === 'follow' ? toRedirectedRequest(sent, response) : null
        if (next === null)
          return redirects === 0 ? response : Object.defineProperty(response, 'redirected', { value: true })
        await response.body?.cancel().catch(() => undefined)
        if (redirects === MAX_REDIRECTS)
          throw new TypeError('fetch failed', { cause: new Error('redirect count exceeded') })
        sent = next
      }
    },
  }
}
