import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createSerialQueue } from '@leastwise/base'
import {
  ClusterError,
  formatStackTrace,
  isStreamedAnswer,
  MAX_BODY_BYTES,
  maxBodyBytesOf,
  operatorSocketPath,
  type RequestResponder,
  type StreamedAnswer,
  toPublicError,
} from '@leastwise/contract'
import { openDirectories } from '@leastwise/storage/directory/open-directories.ts'
import { listenExclusively, translateSocketError } from '@leastwise/storage/directory/socket-lock.ts'
import { serializeAnswer } from '../../operations/lists.ts'

/**
 * The labels of a secret are in the request's URL, where an encoded quotation mark takes six characters. This size fits
 * the largest set of labels that a secret may have.
 */
export const MAX_HEADER_BYTES = 2 * 1024 * 1024

/** Requests above the usual limit take turns, so that many of them cannot fill the memory. */
const inTurnOfLargeRequests = createSerialQueue()

async function readBody(request: IncomingMessage, maxBytes: number): Promise<Uint8Array> {
  // The client may have left while the request waited for its turn.
  if (request.destroyed) throw new ClusterError('USAGE', 'the request was cancelled; send it again')
  const chunks: Buffer[] = []
  let size = 0
  // The body is read with stream events, because an async iterator would double the processing time of a request.
  await new Promise<void>((resolve, reject) => {
    request.on('data', (chunk: Buffer) => {
      size += chunk.length
      if (size <= maxBytes) chunks.push(chunk)
      else reject(new ClusterError('INPUT_TOO_LARGE', `a request has at most ${maxBytes} bytes`))
    })
    request.once('end', resolve)
    request.once('error', reject)
  })
  // The body may be a secret. Only one copy must remain in memory, so that the caller can wipe it.
  const body = new Uint8Array(size)
  let at = 0
  for (const chunk of chunks) {
    body.set(chunk, at)
    at += chunk.length
    chunk.fill(0)
  }
  return body
}

/** Sends each part of a streamed answer as one line, no faster than the client reads. */
async function sendStreamedAnswer(response: ServerResponse, parts: StreamedAnswer): Promise<void> {
  const gone = new AbortController()
  response.once('close', () => {
    gone.abort()
  })
  // The client may have left while the operation began.
  if (response.destroyed) gone.abort()
  response.writeHead(200, { 'content-type': 'application/x-ndjson' })
  response.flushHeaders()
  try {
    for await (const answer of parts(gone.signal))
      if (!response.write(`${JSON.stringify({ answer })}\n`)) await once(response, 'drain', { signal: gone.signal })
    response.end()
  } catch (error) {
    if (!gone.signal.aborted) response.end(`${JSON.stringify({ error: toPublicError(error) })}\n`)
  }
}

/** Runs the operation that a request names, and sends the response. */
export async function answerOperatorRequest(
  request: IncomingMessage,
  response: ServerResponse,
  find: (path: string) => RequestResponder | undefined,
  { isLocal }: { readonly isLocal: boolean },
): Promise<void> {
  let status = 200
  let text: string
  try {
    // Not parsed with `URL`, since the request's target may not be a valid URL.
    const [path = '', query = ''] = (request.url ?? '').split(/\?(.*)/su)
    const respond = request.method === 'POST' ? find(path.slice(1)) : undefined
    if (respond === undefined)
      throw new ClusterError('USAGE', 'the manager knows no such operation; is the command of the same version?')
    const maxBytes = maxBodyBytesOf(path.slice(1))
    const run = async (limit: number): Promise<unknown> =>
      await respond({ query: new URLSearchParams(query), bytes: await readBody(request, limit), isLocal })
    const isLarge = maxBytes > MAX_BODY_BYTES && Number(request.headers['content-length']) > MAX_BODY_BYTES
    const answer = await (isLarge ? inTurnOfLargeRequests(async () => await run(maxBytes)) : run(MAX_BODY_BYTES))
    if (isStreamedAnswer(answer)) {
      await sendStreamedAnswer(response, answer)
      return
    }
    text = serializeAnswer(answer)
  } catch (error) {
    const face = toPublicError(error)
    if (face.code === 'INTERNAL') process.stderr.write(`${formatStackTrace(error)}\n`)
    status = 400
    text = JSON.stringify({ error: face })
  }
  response.writeHead(status, { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) })
  response.end(text)
}

/**
 * Listens on the data directory's socket, which only the directory's owner can access. If several managers start at
 * once, only one gets the socket.
 */
export async function serveOperatorSocket(
  dataDirectory: string,
  find: (path: string) => RequestResponder | undefined,
): Promise<Server> {
  const server = createServer({ maxHeaderSize: MAX_HEADER_BYTES }, (request, response) => {
    void answerOperatorRequest(request, response, find, { isLocal: true })
  })
  const isListening = await listenExclusively(server, operatorSocketPath(dataDirectory)).catch((error: unknown) => {
    throw translateSocketError(error, dataDirectory, ClusterError)
  })
  if (!isListening) throw new ClusterError('ALREADY_RUNNING', `another manager runs in ${dataDirectory}; stop it first`)
  // A worker in this process hides the listed directories from its programs.
  const held = { directory: dataDirectory }
  openDirectories().add(held)
  return server.once('close', () => openDirectories().delete(held))
}
