// JSON over mutual TLS. Your web framework can replace this file.

import type { IncomingMessage, RequestListener } from 'node:http'
import https from 'node:https'
import { json } from 'node:stream/consumers'
import type { OpenIdentity } from 'leastwise/identity/node'

const MAX_LOGGED_CHARACTERS = 500

export type Body = Record<string, unknown>
export type Call = <Answer>(path: string, body?: Body) => Promise<Answer>

export function describeError(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  return 'code' in error ? `${String(error.code)}: ${error.message}` : error.message
}

/** A message may have the server's text, which must neither forge lines of a log nor fill it. */
export function describeForLog(error: unknown): string {
  const beginning = describeError(error).slice(0, MAX_LOGGED_CHARACTERS)
  return beginning.replace(/\p{Cc}/gu, ' ')
}

export async function readBody(request: IncomingMessage, maxBytes: number): Promise<Body> {
  // Node reads no more than the announced length.
  const length = Number(request.headers['content-length'] ?? Infinity)
  if (length > maxBytes) throw new Error(`the body needs a length of at most ${maxBytes} bytes`)
  // The parser's own message would quote the body, which may hold a secret.
  const body = await json(request).catch(() => null)
  if (typeof body !== 'object' || body === null) throw new Error('the body must be a JSON object')
  return body as Body
}

export function serveJson(route: (request: IncomingMessage) => unknown): RequestListener {
  return async (request, response) => {
    try {
      const answer = await route(request)
      response.end(JSON.stringify(answer ?? null))
    } catch (error) {
      response.writeHead(400).end(describeError(error))
    }
  }
}

async function readAnswer(response: IncomingMessage, maxBytes: number): Promise<string> {
  const chunks: Buffer[] = []
  let length = 0
  for await (const chunk of response) {
    length += chunk.length
    if (length > maxBytes) throw new Error(`the server's answer has over ${maxBytes} bytes`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString()
}

const silenceError = (): Error => Object.assign(new Error('the server does not answer'), { code: 'ETIMEDOUT' })

/** Each call shows the node's certificate, and reaches only a server of the same CA. */
export function createClient(identity: OpenIdentity, url: string, maxAnswerBytes = Infinity): Call {
  return async <Answer>(path: string, body: Body = {}) => {
    // This limits a silence. A limit on the whole call would end each large answer on a slow link.
    const options = { ...identity.clientOptions(), method: 'POST', timeout: 10_000 }
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const request = https.request(new URL(path, url), options, resolve)
      request.on('timeout', () => request.destroy(silenceError()))
      request.on('error', reject).end(JSON.stringify(body))
    })
    if (response.statusCode === 503) {
      response.resume()
      throw Object.assign(new Error("the server is not ready; see the server's log"), { code: 'NOT_READY' })
    }
    const answer = await readAnswer(response, maxAnswerBytes)
    if (response.statusCode !== 200) throw new Error(answer)
    return JSON.parse(answer) as Answer
  }
}
