import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest, type RequestOptions } from 'node:https'
import { Readable } from 'node:stream'
import { AnswerError } from '../../failure-cause.ts'
import type { Fetch } from '../fetch-as.ts'
import { type DockerCertificates, isCertificateError, readDockerCertificates } from './docker-certificates.ts'

const MAX_REDIRECTS = 20
const REDIRECT_STATUSES: ReadonlySet<number> = new Set([301, 302, 303, 307, 308])
const STATUSES_WITHOUT_BODY: ReadonlySet<number> = new Set([204, 205, 304])

const send = async (url: URL, options: RequestOptions, body: string | undefined): Promise<IncomingMessage> =>
  await new Promise((resolve, reject) => {
    const request = url.protocol === 'https:' ? httpsRequest : httpRequest
    let isAnswered = false
    const sent = request(url, options, (answer) => {
      isAnswered = true
      resolve(answer)
    })
    sent.on('error', (error: NodeJS.ErrnoException) => {
      // The server has just closed this idle connection. Each request only reads, so it is safe to repeat.
      if (sent.reusedSocket && !isAnswered && error.code === 'ECONNRESET') resolve(send(url, options, body))
      else reject(error)
    })
    sent.end(body)
  })

/** Trusts Docker's CAs for the server, and the CAs of Node. A redirect or a token service may need the latter. */
async function sendOnce(url: URL, init: RequestInit, { ca, client }: DockerCertificates): Promise<IncomingMessage> {
  const { method = 'GET', signal } = init
  const headers = Object.fromEntries(new Headers(init.headers))
  const options = { method, headers, ...client, ...(signal ? { signal } : {}) }
  const body = typeof init.body === 'string' ? init.body : undefined
  if (ca.length === 0) return await send(url, options, body)
  return await send(url, { ...options, ca: [...ca] }, body).catch(async (error: unknown) => {
    if (!isCertificateError(error)) throw error
    return await send(url, options, body)
  })
}

function toResponse(answer: IncomingMessage, url: URL, redirected: boolean): Response {
  const status = answer.statusCode ?? 0
  const headers = Object.entries(answer.headersDistinct).map(([name, values = []]): [string, string] => [
    name,
    values.join(', '),
  ])
  const hasBody = !STATUSES_WITHOUT_BODY.has(status)
  if (!hasBody) answer.resume()
  const response = new Response(hasBody ? (Readable.toWeb(answer) as ReadableStream) : null, { status, headers })
  return Object.defineProperties(response, { url: { value: url.href }, redirected: { value: redirected } })
}

/**
 * Returns a `fetch` that uses the certificates which Docker has for a server. The platform's `fetch` takes no
 * certificates, so it is used only if there are none.
 */
export function fetchWithDockerCertificates(host: string): Fetch {
  const certificates = readDockerCertificates(host)
  if (certificates === null) return fetch
  return async (first, init) => {
    const headers = new Headers(init.headers)
    let url = first
    for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects += 1) {
      const answer = await sendOnce(url, { ...init, headers }, certificates)
      const { location } = answer.headers
      if (location === undefined || init.redirect === 'manual' || !REDIRECT_STATUSES.has(answer.statusCode ?? 0))
        return toResponse(answer, url, redirects > 0)
      answer.destroy()
      const next = new URL(location, url)
      if (next.origin !== url.origin) headers.delete('authorization')
      url = next
    }
    throw new AnswerError('too many redirects')
  }
}
