import { randomUUID } from 'node:crypto'
import { validateOptions } from '@leastwise/contract'
import {
  type OutgoingRequest,
  readFetchArguments,
  sendWithProof,
  toRedirectedRequest,
  unlessAborted,
} from './outgoing-request.ts'
import { createProofDating, type ProofDate, type Refusal, type SentProof, type SignerClock } from './proof-dating.ts'
import { createProofSigner, EMPTY_CONTENT_DIGEST, hashContent, PROOF_HEADER, type SignProof } from './proof-format.ts'
import type { NodeHttp } from './proof-types.ts'
import { HTTP_METHOD_PATTERN, parseRequestUrl } from './proof-url.ts'
import { checkIntegrity } from './response-integrity.ts'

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

// Limit: redirects that `http.fetch` follows. Beyond it: `TypeError`, as in `fetch`.
const MAX_REDIRECTS = 20

/** By RFC 9110, these methods change nothing at the server. */
const SAFE_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS'])
const REDIRECTED = { redirected: { value: true } }
const UNAVAILABLE = { status: { value: 503 }, statusText: { value: 'Service Unavailable' } }

/** Sets properties of a response and of its clones. A new `Response` would lose the URL. */
function mark(response: Response, properties: PropertyDescriptorMap): Response {
  const clone = response.clone.bind(response)
  return Object.defineProperties(response, {
    ...properties,
    clone: { value: () => mark(clone(), properties), writable: true, configurable: true },
  })
}

export function createSigningHttpClient(options: SigningHttpClientOptions): Pick<NodeHttp, 'fetch' | 'headers'> {
  const { identity, clock, beforeSigning } = options
  const signers = new WeakMap<SigningIdentity, SignProof>()
  const dating = createProofDating(clock)

  /** Checks a request, and returns a function that makes its proof. All proofs of that function have one id. */
  const prepare = async (
    call: 'http.fetch' | 'http.headers',
    method: string,
    url: URL | string,
    bodyDigest: string | undefined,
  ) => {
    if (!HTTP_METHOD_PATTERN.test(method)) throw new TypeError(`${call}: method has to be an HTTP method, such as GET`)
    const target = parseRequestUrl(call, url)
    await clock.readyToSign?.(call === 'http.headers')
    await beforeSigning?.()
    const own = identity()
    const sign = signers.get(own) ?? createProofSigner(own)
    signers.set(own, sign)
    const id = randomUUID()
    return {
      origin: target.origin,
      prove: ({ now, tickets }: ProofDate) =>
        sign({ method: method.toUpperCase(), target, bodyDigest, id, now, tickets }),
    }
  }

  /** Sends a request, and repeats it if its proof is refused because of the time. */
  const send = async (request: OutgoingRequest): Promise<Response> => {
    const { method, url, body, signal } = request
    const digest = body?.digest ?? EMPTY_CONTENT_DIGEST
    const { origin, prove } = await unlessAborted(prepare('http.fetch', method, url, digest), signal)
    let date = dating.date(origin, false)
    const readSince = SAFE_METHODS.has(method) ? date.instant : null
    let response = await sendWithProof(request, prove(date))
    // Each further proof has the id of the first, so no verifier accepts two of them. With the instant of the first, that
    // also holds over a restart.
    for (const refusals: Refusal[] = []; dating.learn(origin, response);) {
      const sent: SentProof = { ...date, isUpload: digest !== EMPTY_CONTENT_DIGEST, readSince, refusals }
      const again = await unlessAborted(dating.redate(origin, sent, response), signal)
      // With a `Request` of `fetch`, the verifier cannot replace the status 401, which a caller may take for a removal.
      if (again === null)
        return dating.isOlderThanVerifier(date.instant, response) ? mark(response, UNAVAILABLE) : response
      await response.body?.cancel().catch(() => undefined)
      date = again
      response = await sendWithProof(request, prove(date))
    }
    return response
  }

  return {
    headers: async (request) => {
      validateOptions('http.headers', request, { method: 'a string', url: 'anything', body: 'a string or bytes?' })
      const { method, url, body } = request
      const { origin, prove } = await prepare(
        'http.headers',
        method,
        url,
        body === undefined ? body : hashContent(body),
      )
      return { [PROOF_HEADER]: prove(dating.date(origin, true)) }
    },
    fetch: async (input, init) => {
      const follows = init?.redirect === 'follow'
      let request = await readFetchArguments(input, init ?? {})
      for (let redirects = 0; ; redirects += 1) {
        const response = await send(request)
        // Only `init` can ask for redirects, because `follow` is also the default of each `Request`.
        const next = follows ? toRedirectedRequest(request, response) : null
        if (next === null) {
          if (request.integrity !== '') await checkIntegrity(response, request.integrity)
          return redirects === 0 ? response : mark(response, REDIRECTED)
        }
        await response.body?.cancel().catch(() => undefined)
        if (redirects === MAX_REDIRECTS)
          throw new TypeError('fetch failed', { cause: new Error('redirect count exceeded') })
        request = next
      }
    },
  }
}
