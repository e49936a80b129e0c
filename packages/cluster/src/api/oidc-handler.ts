import { EventEmitter } from 'node:events'
import type { OidcDocuments } from '../contract/answers/oidc.ts'
import { errorCodeOf } from '../errors.ts'

/** Serves OIDC discovery: a listener for the event `request` of a server, or a middleware of Express. */
export type OidcHandler = (
  request: { readonly method?: string | undefined; readonly url?: string | undefined },
  response: {
    readonly writeHead: (status: number, headers: Record<string, string>) => unknown
    readonly end: (body: string) => unknown
  },
  next?: () => void,
) => void

/** The path may have any prefix, since a proxy or a router may have removed the issuer's own. */
const DOCUMENT_PATH_PATTERN = /^[^?]*\/(\.well-known\/(?:openid-configuration|jwks\.json))(?:\?|$)/

export function createOidcHandler(documents: () => OidcDocuments): OidcHandler {
  return function (this: unknown, { method, url = '' }, response, next) {
    const answer = (status: number, headers: Record<string, string> = {}, body = ''): void => {
      response.writeHead(status, { ...headers, 'content-length': String(Buffer.byteLength(body)) })
      response.end(method === 'HEAD' ? '' : body)
    }
    const path = DOCUMENT_PATH_PATTERN.exec(url)?.[1] as keyof OidcDocuments | undefined
    if (path === undefined) {
      if (next !== undefined) next()
      // Another listener of the server may answer this request.
      else if (!(this instanceof EventEmitter && this.listenerCount('request') > 1)) answer(404)
      return
    }
    // An earlier listener of the server may have answered.
    if (Reflect.get(response, 'headersSent') === true) return
    if (method !== 'GET' && method !== 'HEAD') {
      answer(405, { allow: 'GET, HEAD' })
      return
    }
    let body: string
    try {
      body = documents()[path]
    } catch (error) {
      answer(errorCodeOf(error) === 'IDENTITY_NOT_CONFIGURED' ? 404 : 503)
      return
    }
    answer(200, { 'content-type': 'application/json', 'cache-control': 'public, max-age=60' }, body)
  }
}
