import { EventEmitter } from 'node:events'
import { errorCodeOf, type OidcDocuments } from '@leastwise/contract'

/**
 * Serves the OIDC discovery documents. Use the handler as a listener for a server's `request` event, or as Express
 * middleware. The handler answers only below the path of the issuer URL, so a proxy must not remove that path.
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

/**
 * Returns the OIDC document for a URL. Returns an HTTP status code if the documents cannot be read, and null if the URL
 * is not the URL of a document.
 */
function findOidcDocumentOrHttpStatus(documents: () => OidcDocuments, url: string): number | string | null {
  const [, prefix, path] = DOCUMENT_PATH_PATTERN.exec(url) ?? []
  if (path === undefined) return null
  try {
    const all = documents()
    // Only the issuer's path is served, because the application may publish its own keys under another path.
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
    // `originalUrl` is used, because an Express router removes its own prefix from `url`.
    const found = findOidcDocumentOrHttpStatus(documents, originalUrl)
    if (found === null) {
      if (next !== undefined) next()
      // The handler answers 404 only if the server has no other listener that could answer this request.
      else if (!(this instanceof EventEmitter && this.listenerCount('request') > 1)) answer(404)
      return
    }
    // Nothing is sent if an earlier listener of the server has already answered.
    if (Reflect.get(response, 'headersSent') === true) return
    if (method !== 'GET' && method !== 'HEAD') {
      answer(405, { allow: 'GET, HEAD' })
      return
    }
    if (typeof found === 'number') answer(found)
    else answer(200, { 'content-type': 'application/json', 'cache-control': 'public, max-age=60' }, found)
  }
}
