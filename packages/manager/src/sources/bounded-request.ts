import { type IncomingHttpHeaders, Agent as PlainAgent, request as plainRequest } from 'node:http'
import { Agent, request } from 'node:https'
import { USER_AGENT_HEADER } from '@leastwise/base'
import { errorCodeOf } from '@leastwise/contract'
import { patientConnect } from '@leastwise/identity/node'
import { sourceFailedError } from './source-failed.ts'

/** The response of a server. */
export interface HttpResponse {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

/** Sends a request that has no body and is safe to repeat. It follows no redirect. */
export type SendSizeLimitedRequest = (
  url: URL,
  options: {
    readonly method: 'GET' | 'POST'
    readonly headers: Readonly<Record<string, string>>
    readonly maxBytes: number
    readonly signal: AbortSignal
  },
) => Promise<HttpResponse>

/**
 * The maximum number of idle connections. Active connections are not limited here, because requests that hang could
 * occupy all allowed connections. The manager has its own limit on requests.
 */
const MAX_IDLE_CONNECTIONS = 4

/** @param serverRoots - The trusted root certificates, in PEM. The default is the roots that Node trusts. */
export function createSizeLimitedRequester(serverRoots: string | undefined): SendSizeLimitedRequest {
  const pool = { keepAlive: true, maxFreeSockets: MAX_IDLE_CONNECTIONS }
  const plain = new PlainAgent(pool)
  const secure = new Agent({
    ...pool,
    ...patientConnect,
    minVersion: 'TLSv1.2',
    // Always verifies the server's certificate, even if `NODE_TLS_REJECT_UNAUTHORIZED` disables the verification.
    rejectUnauthorized: true,
    ...(serverRoots === undefined ? {} : { ca: serverRoots }),
  })
  const send: SendSizeLimitedRequest = async (url, options) =>
    await new Promise<HttpResponse>((resolve, reject) => {
      const { maxBytes, method, signal } = options
      const given = { method, signal, headers: { ...USER_AGENT_HEADER, ...options.headers } }
      const asked =
        url.protocol === 'https:'
          ? request(url, { ...given, agent: secure })
          : plainRequest(url, { ...given, agent: plain })
      let isAnswered = false
      asked.on('error', (error) => {
        if (signal.aborted) reject(signal.reason as Error)
        // The server has just closed this idle connection, so the request is sent again. Each retry removes one such
        // connection from the pool, so the number of retries is limited.
        else if (asked.reusedSocket && !isAnswered && errorCodeOf(error) === 'ECONNRESET') resolve(send(url, options))
        else reject(error)
      })
      asked.on('response', (response) => {
        isAnswered = true
        const parts: Buffer[] = []
        let size = 0
        response.on('data', (part: Buffer) => {
          parts.push(part)
          size += part.length
          if (size > maxBytes) response.destroy(sourceFailedError(`the source answers with over ${maxBytes} bytes`))
        })
        response.on('error', (error) => {
          reject(signal.aborted ? (signal.reason as Error) : error)
        })
        response.on('end', () => {
          resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(parts) })
        })
      })
      asked.end()
    })
  return send
}
