import type { Socket } from 'node:net'
import { Readable } from 'node:stream'
import { ClusterError } from '@leastwise/contract'
import { hasStreamEnded, isUpgraded, markBodyUnread, responseOf } from '../private-fields.ts'
import { PROOF_HEADER } from './proof-format.ts'
import type { RequestVerifier } from './proof-types.ts'

type FetchOrNodeJsRequest = Parameters<RequestVerifier['peerOf']>[0]
type NodeJsRequest = Exclude<FetchOrNodeJsRequest, Request>

/** The parts of a request that a verifier needs, independent of the kind of server. */
export interface IncomingRequest {
  readonly method: string
  readonly pathAndQuery: string
  /** The value of the header `DPoP`; null if it is missing. */
  readonly proof: string | null
  /** The IP address of the connection; empty if it is not known. */
  readonly address: string
  readonly hasBody: boolean
  /** Returns the whole body without consuming it. Later code can still read the body from the request. */
  readonly peekBody: (maxBytes: number) => Promise<Uint8Array>
  /** Sets a header of the response, if the server has made a response and has not sent it. */
  readonly setResponseHeader?: (name: string, value: string) => void
}

const NO_BODY = new Uint8Array()

const bodyUnverifiableError = (problem: string): ClusterError =>
  new ClusterError('PROOF_BODY_UNCHECKED', `the body cannot be compared with the proof, since ${problem}`)
const bodyAlreadyReadError = (): ClusterError =>
  bodyUnverifiableError('it was read already; await peerOf before a parser starts, or pass the option body')
const bodyTooLargeError = (maxBytes: number): ClusterError =>
  bodyUnverifiableError(`it has over ${maxBytes} bytes; raise maxBodyBytes`)
const bodyCutOffError = (): ClusterError => bodyUnverifiableError('the connection ended; send the request again')

function hasBody(request: NodeJsRequest): boolean {
  const { 'content-length': length, 'transfer-encoding': encoding } = request.headers
  if (encoding !== undefined) return true
  if (length !== undefined) return Number(length) !== 0
  return 'stream' in request && !request.stream.endAfterHeaders
}

/** For each request that was read here, the number of bytes that were put back. */
const putBackBytes = new WeakMap<NodeJsRequest, number>()

/** Whether other code reads the body, or has taken a part of it. */
function isReadByOthers(request: NodeJsRequest): boolean {
  const isTaken = request.readableDidRead && request.readableLength < (putBackBytes.get(request) ?? Infinity)
  const hasReader = request.listenerCount('data') + request.listenerCount('readable') > 0
  return isTaken || hasReader || request.readableFlowing === true || request.readableEncoding !== null
}

function putBack(request: NodeJsRequest, bytes: Buffer): void {
  request.unshift(bytes)
  putBackBytes.set(request, bytes.length)
  markBodyUnread(request)
}

async function peekStreamBody(request: NodeJsRequest, maxBytes: number): Promise<Uint8Array> {
  if (!hasBody(request)) return NO_BODY
  if (isReadByOthers(request)) throw bodyAlreadyReadError()
  if (Number(request.headers['content-length']) > maxBytes) throw bodyTooLargeError(maxBytes)
  if (hasStreamEnded(request) && request.readableLength === 0) return NO_BODY
  if (request.destroyed) throw bodyCutOffError()
  return await new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let size = 0
    const stop = (): void => {
      request.off('readable', read).off('close', onClose)
    }
    const onClose = (): void => {
      stop()
      reject(bodyCutOffError())
    }
    const read = (): void => {
      while (request.readableLength > 0) {
        const chunk = request.read() as Buffer
        chunks.push(chunk)
        size += chunk.length
      }
      if (size <= maxBytes && !hasStreamEnded(request)) return
      stop()
      const body = Buffer.concat(chunks)
      // The bytes are put back now, before the stream emits `end` in the next tick. A stream that has data again does
      // not emit `end`.
      putBack(request, body)
      // Settles in the next tick, because the stream detects the removal of the listener only in that tick.
      if (size > maxBytes) process.nextTick(reject, bodyTooLargeError(maxBytes))
      else process.nextTick(resolve, body)
    }
    request.on('readable', read).on('close', onClose)
  })
}

async function peekFetchBody(request: Request, maxBytes: number): Promise<Uint8Array> {
  if (request.body === null) return NO_BODY
  if (request.bodyUsed || request.body.locked) throw bodyAlreadyReadError()
  const reader = (request.clone().body as ReadableStream<Uint8Array>).getReader()
  const chunks: Uint8Array[] = []
  for (let size = 0; size <= maxBytes;) {
    const { done, value } = await reader.read().catch(() => {
      throw bodyCutOffError()
    })
    if (done) return Buffer.concat(chunks)
    chunks.push(value)
    size += value.length
  }
  // The cancellation is not awaited. Its promise resolves only when the original body is also cancelled.
  reader.cancel().catch(() => undefined)
  throw bodyTooLargeError(maxBytes)
}

function fromNodeJsRequest(request: NodeJsRequest): IncomingRequest {
  // Express and Fastify keep the original URL in `originalUrl` when they rewrite `url`.
  const original: unknown = Reflect.get(request, 'originalUrl')
  const proof = request.headers[PROOF_HEADER]
  return {
    method: request.method ?? '',
    pathAndQuery: typeof original === 'string' ? original : (request.url ?? ''),
    proof: proof === undefined ? null : String(proof),
    address: (request.socket as Socket | null)?.remoteAddress ?? '',
    hasBody: hasBody(request),
    peekBody: async (maxBytes) => await peekStreamBody(request, maxBytes),
    setResponseHeader: (name, value) => {
      const response = responseOf(request)
      if (response?.headersSent === false) response.setHeader(name, value)
    },
  }
}

/** @throws TypeError for anything but a request. */
export function toIncomingRequest(request: FetchOrNodeJsRequest): IncomingRequest {
  if (request instanceof Readable && 'headers' in request) {
    // Adds an error listener, because Node.js removes its own from an upgraded socket. Without a listener, a connection
    // reset during the verification would end the process.
    if (isUpgraded(request)) request.socket.on('error', () => undefined)
    return fromNodeJsRequest(request)
  }
  // `instanceof` is not used, because frameworks have their own classes for `Request`.
  if (typeof Reflect.get(Object(request), 'clone') !== 'function')
    throw new TypeError(
      'http.peerOf: give a request of node:http, node:http2 or fetch; with Fastify, give request.raw; with Koa, ctx.req; with Hono, c.req.raw',
    )
  const { pathname, search } = new URL(request.url)
  return {
    method: request.method,
    pathAndQuery: pathname + search,
    proof: request.headers.get(PROOF_HEADER),
    address: '',
    hasBody: request.body !== null,
    peekBody: async (maxBytes) => await peekFetchBody(request, maxBytes),
  }
}
