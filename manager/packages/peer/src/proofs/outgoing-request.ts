import { awaitUnlessAborted } from '@leastwise/base'
import { type OutgoingBody, prepareBody } from './outgoing-body.ts'
import { PROOF_HEADER } from './proof-format.ts'
import { fetchWithProxy } from './proxied-fetch.ts'

const REDIRECT_STATUSES: ReadonlySet<number> = new Set([301, 302, 303, 307, 308])
const BODY_HEADERS = ['content-encoding', 'content-language', 'content-length', 'content-location', 'content-type']

/** These options of a `Request` are repeated in `init`. `fetch` resets some of them, and a redirect needs all. */
const CARRIED_OPTIONS = ['cache', 'credentials', 'keepalive', 'mode', 'referrer', 'referrerPolicy'] as const

/** The arguments of a call of `fetch`, with the parts that a proof covers. */
export interface OutgoingRequest {
  /** The caller's `Request`, which can have hidden options such as a dispatcher. */
  readonly given: Request | null
  readonly init: RequestInit
  readonly url: URL
  readonly method: string
  readonly headers: Headers | null
  readonly body: OutgoingBody | null
  readonly signal: AbortSignal | null
  readonly integrity: string
}

export const unlessAborted = <T>(work: Promise<T>, signal: AbortSignal | null): Promise<T> =>
  signal === null ? work : awaitUnlessAborted(work, signal)

export async function readFetchArguments(input: Request | URL | string, passed: RequestInit): Promise<OutgoingRequest> {
  const given = input instanceof Request ? input : null
  const url = new URL(input instanceof Request ? input.url : input)
  const init: RequestInit = { ...passed }
  const redirect = passed.redirect ?? given?.redirect ?? 'follow'
  init.redirect = redirect === 'follow' ? 'manual' : redirect
  if (given !== null || passed instanceof Request)
    for (const name of CARRIED_OPTIONS) Reflect.set(init, name, Reflect.get(passed, name) ?? given?.[name])
  const integrity = passed.integrity ?? given?.integrity ?? ''
  if (integrity !== '') init.integrity = ''
  // The caller's signal is passed on. The signal of a copy of a `Request` stops following it when the copy is collected.
  const signal = passed.signal ?? given?.signal ?? null
  if (signal !== null) init.signal = signal
  const method = (passed.method ?? given?.method ?? 'GET').toUpperCase()
  const [ownHeaders, content] = [passed.headers ?? given?.headers, passed.body ?? given?.body ?? null]
  let headers = ownHeaders === undefined ? null : new Headers(ownHeaders)
  const body = content === null ? null : await unlessAborted(prepareBody(content, signal), signal)
  if (typeof body?.type === 'string' && headers?.has('content-type') !== true)
    (headers ??= new Headers()).set('content-type', body.type)
  return { given, init, url, method, headers, body, signal, integrity }
}

/**
 * Returns headers that hold only the proof. Code that replaces the global `fetch` may read them as `Headers`, or as a
 * plain object that it spreads.
 */
function toProofHeaders(proof: string): Headers {
  return Object.assign(new Headers({ [PROOF_HEADER]: proof }), { [PROOF_HEADER]: proof })
}

export function sendWithProof(request: OutgoingRequest, proof: string): Promise<Response> {
  const { given, init, url, method, headers, body } = request
  headers?.set(PROOF_HEADER, proof)
  const sent = { ...init, method, headers: headers ?? toProofHeaders(proof), body: body?.content ?? null }
  return fetchWithProxy(url, given ?? url.href, sent)
}

/**
 * Returns the request that follows a redirect, by the rules of `fetch`. Returns null unless the response is a redirect
 * within the origin. A server could otherwise obtain a proof for another server.
 */
export function toRedirectedRequest(sent: OutgoingRequest, response: Response): OutgoingRequest | null {
  const { status } = response
  const location = REDIRECT_STATUSES.has(status) ? response.headers.get('location') : null
  // `Headers` decodes bytes as Latin-1, but servers send a location in UTF-8.
  const url = location === null ? null : URL.parse(Buffer.from(location, 'latin1').toString(), sent.url.href)
  if (url?.origin !== sent.url.origin) return null
  const becomesGet = status === 303 ? sent.method !== 'HEAD' : status < 303 && sent.method === 'POST'
  if (!becomesGet) return { ...sent, given: null, url }
  for (const name of BODY_HEADERS) sent.headers?.delete(name)
  return { ...sent, given: null, url, method: 'GET', body: null }
}
