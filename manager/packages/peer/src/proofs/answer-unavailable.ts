import type { ServerResponse } from 'node:http'
import type { OutgoingHttpHeaders, ServerHttp2Stream } from 'node:http2'
import { Socket } from 'node:net'
import { Readable } from 'node:stream'
import { currentMessageOf, isUpgraded } from '../private-fields.ts'
import type { RequestVerifier } from './proof-types.ts'

const UNAVAILABLE_STATUS = 503
const UPGRADE_REFUSAL = 'HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: 0\r\n\r\n'

/** Whether an answer of the application keeps its status. */
type KeepsStatus = (status: number) => boolean

function replaceHttp1Status(response: ServerResponse, keeps: KeepsStatus): void {
  const writeHead = response.writeHead.bind(response) as (status: number, ...rest: unknown[]) => ServerResponse
  response.writeHead = (status: number, ...rest: unknown[]) =>
    keeps(status)
      ? writeHead(status, ...rest)
      : writeHead(UNAVAILABLE_STATUS, 'Service Unavailable', rest[1] ?? (typeof rest[0] === 'string' ? {} : rest[0]))
}

function replaceHttp2Status(stream: ServerHttp2Stream, keeps: KeepsStatus): void {
  const respond = stream.respond.bind(stream)
  stream.respond = (given, options) => {
    const headers = (given ?? {}) as OutgoingHttpHeaders
    const isKept = Array.isArray(given) || keeps(Number(headers[':status'] ?? 200))
    respond(isKept ? headers : { ...headers, ':status': UNAVAILABLE_STATUS }, options)
  }
}

/**
 * Makes a server of Node answer a request with the status 503, whatever status the application gives. The application
 * still writes the answer, because its own `writeHead` would throw after another answer.
 *
 * A request with the header `Authorization` keeps a status below 300. The application has then accepted that other
 * credential and has done the work, so the caller must not repeat the request.
 *
 * @returns false for a request without such a server, such as a `Request` of `fetch`.
 */
export function answerUnavailable(request: Parameters<RequestVerifier['peerOf']>[0]): boolean {
  if (!(request instanceof Readable)) return false
  const keeps: KeepsStatus = (status) => status < 300 && request.headers.authorization !== undefined
  if ('stream' in request) {
    replaceHttp2Status(request.stream, keeps)
    return true
  }
  const { socket } = request
  if (!(socket instanceof Socket)) return false
  const response = currentMessageOf(socket) as ServerResponse | null
  if (isUpgraded(request)) socket.end(UPGRADE_REFUSAL, () => socket.destroy())
  else if (response?.req === request) replaceHttp1Status(response, keeps)
  // The answer of a pipelined request cannot be reached. The connection ends before that answer is sent.
  else response?.prependOnceListener('finish', () => socket.destroy())
  return true
}
