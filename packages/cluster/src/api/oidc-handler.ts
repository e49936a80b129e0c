import { EventEmitter } from 'node:events'
import type { OidcDocuments } from '../contract/answers/oidc.ts'
import { errorCodeOf } from '../errors.ts'

/**
 * Serves OIDC discovery: a listener for the event `request` of a server, or a middleware of Express. It answers only
 * under the path of the issuer, so a proxy has to keep that path.
 */
export type OidcHandler = (
  request: {
    readonly method?: string | undefined
    readonly url?: string | undefined
    readonly originalUrl?: string | undefined
  },
  response: {
    readonly writeHead: (status: number, headers: Record<string, string>) => unknown
    readonly end: (body: string) => unknown
  },
  next?: () => void,
) => void

const DOCUMENT_PATH_PATTERN = /^([^?]*)\/(\.well-known\/(?:openid-configuration|jwks\.json))(?:\?|$)/

function readIssuerPath(documents: OidcDocuments): string {
  const { issuer } = JSON.parse(documents['.well-known/openid-configuration']) as { readonly issuer: string }
  return new URL(issuer).pathname.replace(/\/$/, '')
}

/** Returns the document at a URL, a status if the documents cannot be read, or null if the URL names none. */
function findDocument(documents: () => OidcDocuments, url: string): number | string | null {
  const [, prefix, path] = DOCUMENT_PATH_PATTERN.exec(url) ?? []
  if (path === undefined) return null
  try {
    const all = documents()
    // The application may publish keys of its own under another path.
    return prefix === readIssuerPath(all) ? all[path as keyof OidcDocuments] : null
  } catch (error) {
    return errorCodeOf(error) === 'IDENTITY_NOT_CONFIGURED' ? 404 : 503
  }
}

export function createOidcHandler(documents: () => OidcDocuments): OidcHandler {
  return function (this: unknown, { method, url = '', originalUrl = url }, response, next) {
    const answer = (status: number, headers: Record<string, string> = {}, body = ''): void => {
      response.writeHead(status, { ...headers, 'content-length': String(Buffer.byteLength(body)) })
      response.end(method === 'HEAD' ? '' : body)
    }
    // A router removes its own prefix from `url`.
    const found = findDocument(documents, originalUrl)
    if (found === null) {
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
    if (typeof found === 'number') answer(found)
    else answer(200, { 'content-type': 'application/json', 'cache-control': 'public, max-age=60' }, found)
  }
}
