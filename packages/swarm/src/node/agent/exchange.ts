import { type ClientHttp2Stream, constants, type IncomingHttpHeaders, type IncomingHttpStatusHeader } from 'node:http2'
import type { DescMethod } from '@bufbuild/protobuf'
import { Code, ConnectError } from '@connectrpc/connect'
import type { ClientSession } from '@leastwise/base/node/connect'

/** What has come back of a call so far. */
export interface Received {
  header: IncomingHttpHeaders & IncomingHttpStatusHeader
  trailer: IncomingHttpHeaders
}

/** A call, and who hears of it. */
export interface Exchange {
  readonly method: DescMethod
  readonly signal: AbortSignal | undefined
  readonly timeoutMs: number | undefined
  readonly headers: HeadersInit | undefined
  readonly received: Received
  readonly onOpen: (stream: ClientHttp2Stream) => void
  /** Called once: with what went wrong, or with null when the call was finished. */
  readonly onOver: (failure: { readonly error: Error } | null) => void
}

/** Errors by which Node says that the connection or the stream has gone, and not that something is wrong with it. */
const GONE = new Set(['ECONNRESET', 'ERR_HTTP2_INVALID_STREAM', 'ERR_STREAM_DESTROYED', 'ERR_STREAM_WRITE_AFTER_END'])

function failureOf(reason: unknown): ConnectError {
  if (reason instanceof ConnectError) return reason
  const { code = '' } = reason as { readonly code?: string }
  const failure = ConnectError.from(reason, GONE.has(code) ? Code.Aborted : Code.Internal)
  failure.cause = reason
  return failure
}

const plainHeaders = (headers: HeadersInit = {}): Record<string, string> =>
  Symbol.iterator in headers ? Object.fromEntries(headers as Iterable<[string, string]>) : headers

/**
 * Opens the stream of a call, and resets it when the call fails, is ended, or takes too long.
 *
 * @returns what finishes the call, with a reason if it fails.
 */
export function beginExchange(session: ClientSession, exchange: Exchange): (reason?: unknown) => void {
  const { method, signal, timeoutMs, headers, received, onOpen, onOver } = exchange
  let stream: ClientHttp2Stream | null = null
  let deadline: NodeJS.Timeout | undefined
  let isOver = false
  /** Errors are made only if they are told: each has `Headers`, with which all of `fetch` comes into the process. */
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
    end(() => failureOf(reason))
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
      ...plainHeaders(headers),
      ...{ 'content-type': 'application/grpc+proto', te: 'trailers' },
      ...(timeoutMs === undefined ? {} : { 'grpc-timeout': `${timeoutMs}m` }),
    }
    session.request('POST', `/${method.parent.typeName}/${method.name}`, asked, {}).then(use, fail)
  }
  return (reason) => {
    if (reason === undefined) end(null)
    else fail(reason)
  }
}
