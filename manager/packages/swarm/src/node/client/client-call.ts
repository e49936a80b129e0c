import { type ClientHttp2Stream, constants, type IncomingHttpHeaders, type IncomingHttpStatusHeader } from 'node:http2'
import type { DescMethod } from '@bufbuild/protobuf'
import { Code, ConnectError } from '@connectrpc/connect'
import type { ClientSession } from '@leastwise/external/connect/client-session.ts'

/** The response headers and trailers of a call that have arrived so far. */
export interface ResponseHeadersAndTrailers {
  header: IncomingHttpHeaders & IncomingHttpStatusHeader
  trailer: IncomingHttpHeaders
}

/** The parameters and callbacks of one gRPC call from a client. */
export interface ClientCall {
  readonly method: DescMethod
  readonly signal: AbortSignal | undefined
  readonly timeoutMs: number | undefined
  readonly headers: HeadersInit | undefined
  readonly received: ResponseHeadersAndTrailers
  readonly onOpen: (stream: ClientHttp2Stream) => void
  /** Called once: with the failure, or with null if the call has finished normally. */
  readonly onOver: (failure: { readonly error: Error } | null) => void
}

/** Node's error codes for a closed connection or stream. They do not indicate a protocol fault. */
const CONNECTION_CLOSED_ERROR_CODES = new Set([
  'ECONNRESET',
  'ERR_HTTP2_INVALID_STREAM',
  'ERR_STREAM_DESTROYED',
  'ERR_STREAM_WRITE_AFTER_END',
])

function toCallError(reason: unknown): ConnectError {
  if (reason instanceof ConnectError) return reason
  const { code = '' } = reason as { readonly code?: string }
  const failure = ConnectError.from(reason, CONNECTION_CLOSED_ERROR_CODES.has(code) ? Code.Aborted : Code.Internal)
  failure.cause = reason
  return failure
}

const toHeaderRecord = (headers: HeadersInit = {}): Record<string, string> =>
  Symbol.iterator in headers ? Object.fromEntries(headers as Iterable<[string, string]>) : headers

/**
 * Opens the stream of a call. Resets the stream if the call fails, is aborted or times out.
 *
 * @returns A function that finishes the call. If that function is given a reason, the call fails.
 */
export function beginClientCall(session: ClientSession, exchange: ClientCall): (reason?: unknown) => void {
  const { method, signal, timeoutMs, headers, received, onOpen, onOver } = exchange
  let stream: ClientHttp2Stream | null = null
  let deadline: NodeJS.Timeout | undefined
  let isOver = false
  /**
   * `errorOf` creates the error lazily, only if it is reported. Each error has a `Headers` object, and creating one
   * makes Node load its whole `fetch` implementation.
   */
  const end = (errorOf: (() => Error) | null): void => {
    if (isOver) return
    isOver = true
    clearTimeout(deadline)
    signal?.removeEventListener('abort', stop)
    if (errorOf !== null) stream?.close(constants.NGHTTP2_CANCEL)
    onOver(errorOf === null ? null : { error: errorOf() })
  }
  const stop = (): void => {
    end(() => signal?.reason as Error)
  }
  const fail = (reason: unknown): void => {
    end(() => toCallError(reason))
  }
  const use = (opened: ClientHttp2Stream): void => {
    stream = opened
    opened.on('response', (header) => {
      received.header = header
    })
    opened.on('trailers', (trailer: IncomingHttpHeaders) => {
      received.trailer = trailer
    })
    opened.on('end', () => {
      if (received.header[':status'] !== undefined && opened.rstCode === constants.NGHTTP2_NO_ERROR) end(null)
    })
    opened.on('error', fail)
    opened.on('close', () => {
      end(() => new ConnectError('the stream was closed', Code.Canceled))
    })
    if (isOver) opened.close(constants.NGHTTP2_CANCEL)
    else onOpen(opened)
  }
  if (signal?.aborted === true) stop()
  else {
    signal?.addEventListener('abort', stop)
    if (timeoutMs !== undefined)
      deadline = setTimeout(() => {
        end(() => new ConnectError('the operation timed out', Code.DeadlineExceeded))
      }, timeoutMs)
    const asked = {
      ...toHeaderRecord(headers),
      'content-type': 'application/grpc+proto',
      te: 'trailers',
      ...(timeoutMs === undefined ? {} : { 'grpc-timeout': `${timeoutMs}m` }),
    }
    session.request('POST', `/${method.parent.typeName}/${method.name}`, asked, {}).then(use, fail)
  }
  return (reason) => {
    if (reason === undefined) end(null)
    else fail(reason)
  }
}
