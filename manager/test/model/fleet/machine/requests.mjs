// The HTTP calls between the programs.
import { once } from 'node:events'
import http from 'node:http'
import https from 'node:https'
import { text } from 'node:stream/consumers'
import { failureOf } from './outbox.mjs'

export const TIMEOUT_MS = 15_000

/** Resolves with the body of the answer. The body of a refusal is its code. */
export async function send(url, options, body) {
  const { request } = url.startsWith('https:') ? https : http
  const sent = request(url, { signal: AbortSignal.timeout(TIMEOUT_MS), ...options }).end(body)
  const [response] = await once(sent, 'response')
  sent.on('error', () => {})
  return requireSuccess(response.statusCode, await text(response))
}

export function requireSuccess(status, body) {
  if (status !== 200) throw Object.assign(new Error(`refused with ${status}`), { code: body })
  return body
}

/** Makes a listener from a function that returns the body, or throws. */
export const listenerOf = (answer) => async (request, response) => {
  try {
    response.end(await answer(request))
  } catch (error) {
    response.writeHead(403).end(failureOf(error).code)
  }
}
