import { forwardProxyFor } from '@leastwise/swarm/node'
import { validateOptions } from '../../system/options.ts'
import { fetchThroughProxy } from './fetch-through-proxy.ts'
import { createProofSigner, PROOF_HEADER, type SignProof } from './proof-format.ts'
import type { NodeHttp } from './proof-types.ts'
import { parseRequestUrl } from './proof-url.ts'

type SigningIdentity = Parameters<typeof createProofSigner>[0]

export interface SigningHttpClientOptions {
  /**
   * Returns the node's signing identity. The result is the same object until the node has new credentials. Throws after
   * the node has stopped.
   */
  readonly identity: () => SigningIdentity
  /** Returns the manager's time in epoch milliseconds. */
  readonly now: () => Promise<number>
}

const HTTP_METHOD_PATTERN = /^[A-Za-z-]{1,32}$/

export function createSigningHttpClient({
  identity,
  now,
}: SigningHttpClientOptions): Pick<NodeHttp, 'fetch' | 'headers'> {
  const signers = new WeakMap<SigningIdentity, Promise<SignProof>>()

  const prove = async (call: string, request: Parameters<NodeHttp['headers']>[0]): Promise<string> => {
    const { method, url, body } = request
    if (!HTTP_METHOD_PATTERN.test(method)) throw new TypeError(`${call}: method has to be an HTTP method, such as GET`)
    const target = parseRequestUrl(call, url)
    const time = await now()
    const own = identity()
    const signer = signers.get(own) ?? createProofSigner(own)
    signers.set(own, signer)
    return await (await signer)({ method: method.toUpperCase(), target, body, now: time })
  }

  return {
    headers: async (request) => {
      validateOptions('http.headers', request, { method: 'a string', url: 'anything', body: 'a string or bytes?' })
      return { [PROOF_HEADER]: await prove('http.headers', request) }
    },
    fetch: async (input, init = {}) => {
      if (init.redirect === 'follow')
        throw new TypeError('http.fetch follows no redirect; check its location, and call http.fetch again')
      // `Request` is used because it encodes every kind of body and sets the matching content type.
      const request = new Request(input, init)
      const { url, headers } = request
      const method = request.method.toUpperCase()
      const body = request.body === null ? null : new Uint8Array(await request.arrayBuffer())
      headers.set(PROOF_HEADER, await prove('http.fetch', { method, url, body: body ?? '' }))
      const redirect = request.redirect === 'error' ? 'error' : 'manual'
      // The caller's signal is used directly. `request.signal` would stop following it when `request` is
      // garbage-collected.
      const signal = init.signal ?? (input instanceof Request ? input.signal : null)
      const sent = { method, headers, body, redirect, signal } as const
      const proxy = 'dispatcher' in init ? null : await forwardProxyFor(url, signal ?? new AbortController().signal)
      return await (proxy === null ? fetch(url, { ...init, ...sent }) : fetchThroughProxy(url, sent, proxy))
    },
  }
}
