import type { HttpRequestOptions, HttpResponse, sendHttpRequest } from '@leastwise/mtls/http/send-request.ts'
import { AnswerError } from '../../failure-cause.ts'

/** Sends one request, and follows no redirect. */
export type Send = typeof sendHttpRequest

/** A response with the URL that gave it, after all redirects. */
export interface Answer extends HttpResponse {
  readonly url: URL
}

const MAX_REDIRECTS = 20
const REDIRECT_STATUSES: ReadonlySet<number> = new Set([301, 302, 303, 307, 308])

export const isSuccess = ({ status }: HttpResponse): boolean => status >= 200 && status < 300

/** Sends a request, and follows redirects by the rules of `fetch`. Another origin gets no `Authorization` header. */
export async function followRedirects(send: Send, first: URL, options: HttpRequestOptions): Promise<Answer> {
  let [url, request] = [first, options]
  for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects += 1) {
    if (!/^https?:$/.test(url.protocol) || url.username !== '' || url.password !== '')
      throw new AnswerError('the server names an address that is not an HTTP or HTTPS URL without a login')
    const response = await send(url, request)
    const { location } = response.headers
    if (location === undefined || !REDIRECT_STATUSES.has(response.status)) return { ...response, url }
    const next = new URL(location, url)
    const headers = { ...request.headers }
    if (next.origin !== url.origin) delete headers['authorization']
    const { body: _, ...withoutBody } = request
    // Only 307 and 308 repeat the method and the body.
    if (response.status < 307) delete headers['content-type']
    request = response.status < 307 ? { ...withoutBody, method: 'GET', headers } : { ...request, headers }
    url = next
  }
  throw new AnswerError('too many redirects')
}
