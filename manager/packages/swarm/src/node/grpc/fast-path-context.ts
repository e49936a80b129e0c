import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http2'
import type { DescMethod } from '@bufbuild/protobuf'
import { Code, ConnectError, type ContextValues, type HandlerContext } from '@connectrpc/connect'
import {
  contentTypeProto,
  grpcStatusOk,
  parseContentType,
  parseTimeout,
  setTrailerStatus,
} from '@connectrpc/connect/protocol-grpc'
import type { ContextWithRawHeaders } from '../../access.ts'
import { toConnectError } from '../../wire/status.ts'
import type { CallStream } from '../http2/call-stream.ts'
import type { UnreadAnswerTerminator } from './write-answer.ts'

/** One gRPC request that the fast path may handle. */
export interface FastPathCall {
  readonly stream: CallStream
  readonly headers: IncomingHttpHeaders
  readonly url: string
  readonly values: ContextValues
  readonly cut: UnreadAnswerTerminator
}

/**
 * The abort reason of all calls. One error object is shared, because creating a stack trace would cost more than the
 * call itself.
 */
const CALL_ABORTED_ERROR = new DOMException('This operation was aborted', 'AbortError')

/** Converts Node's headers, without the pseudo-headers of HTTP/2. */
export function toFetchHeaders(headers: IncomingHttpHeaders): Headers {
  const plain = new Headers()
  for (const [name, value] of Object.entries(headers))
    if (!name.startsWith(':')) for (const each of [value ?? []].flat()) plain.append(name, each)
  return plain
}

const OK_RESPONSE_HEADERS = Object.freeze({ ':status': 200, 'content-type': contentTypeProto })
const OK_RESPONSE_TRAILERS = Object.freeze({ 'grpc-status': grpcStatusOk })

/** The response headers and trailers that a handler has set. */
export interface ResponseMetadata {
  header: Headers | null
  trailer: Headers | null
}

export const toResponseHeaders = ({ header }: ResponseMetadata): OutgoingHttpHeaders =>
  header === null ? OK_RESPONSE_HEADERS : { ':status': 200, ...Object.fromEntries(header) }
export const toResponseTrailers = ({ trailer }: ResponseMetadata): OutgoingHttpHeaders =>
  trailer === null ? OK_RESPONSE_TRAILERS : Object.fromEntries(trailer)

export function setErrorTrailer(metadata: ResponseMetadata, thrown: unknown): void {
  metadata.trailer ??= new Headers(OK_RESPONSE_TRAILERS)
  setTrailerStatus(metadata.trailer, toConnectError(thrown))
}

/** The context that a handler receives. The signal and the headers are created on first use. */
export class FastPathContext implements HandlerContext, ContextWithRawHeaders {
  readonly requestMethod = 'POST'
  readonly protocolName = 'grpc'
  readonly method: DescMethod
  readonly #call: FastPathCall
  readonly #metadata: ResponseMetadata
  readonly #endsAt: number | undefined
  #requestHeader: Headers | null = null
  #signal: AbortSignal | null = null

  constructor(method: DescMethod, call: FastPathCall, metadata: ResponseMetadata) {
    this.method = method
    this.#call = call
    this.#metadata = metadata
    const leftMs = readGrpcTimeout(call)
    this.#endsAt = leftMs === undefined ? undefined : Date.now() + leftMs
  }
  get service(): DescMethod['parent'] {
    return this.method.parent
  }
  get url(): string {
    return this.#call.url
  }
  get values(): ContextValues {
    return this.#call.values
  }
  get requestHeader(): Headers {
    return (this.#requestHeader ??= toFetchHeaders(this.#call.headers))
  }
  rawHeader(name: string): string | null {
    return singleHeaderValue(this.#call.headers[name])
  }
  get responseHeader(): Headers {
    return (this.#metadata.header ??= new Headers({ 'content-type': contentTypeProto }))
  }
  get responseTrailer(): Headers {
    return (this.#metadata.trailer ??= new Headers(OK_RESPONSE_TRAILERS))
  }
  timeoutMs(): number | undefined {
    return this.#endsAt === undefined ? undefined : this.#endsAt - Date.now()
  }
  get signal(): AbortSignal {
    if (this.#signal !== null) return this.#signal
    const controller = new AbortController()
    const leftMs = this.timeoutMs()
    const late =
      leftMs === undefined
        ? undefined
        : setTimeout(
            () => {
              controller.abort(timeoutError())
            },
            Math.max(0, leftMs),
          )
    this.#call.stream.whenOver(() => {
      clearTimeout(late)
      controller.abort(CALL_ABORTED_ERROR)
    })
    this.#signal = controller.signal
    return controller.signal
  }
}

export const timeoutError = (): ConnectError => new ConnectError('the operation timed out', Code.DeadlineExceeded)

/** Remembers the last result of a parser, because most calls have the same headers. */
function rememberLast<Result>(parse: (text: string | null) => Result): (text: string | null) => Result {
  let last = { text: null as string | null, result: parse(null) }
  return (text) => {
    if (text !== last.text) last = { text, result: parse(text) }
    return last.result
  }
}

export const isBinaryGrpc: (contentType: string | null) => boolean = rememberLast(
  (text) => parseContentType(text)?.binary === true,
)
const timeoutMsOf = rememberLast((text) => parseTimeout(text, Infinity).timeoutMs)

/** Returns the caller's timeout for the whole answer, in milliseconds; undefined if it is missing or invalid. */
export function readGrpcTimeout({ headers }: FastPathCall): number | undefined {
  const timeout = headers['grpc-timeout']
  return timeout === undefined ? undefined : timeoutMsOf(singleHeaderValue(timeout))
}

/** Returns the value of a header, or null if the header is missing or repeated. */
export const singleHeaderValue = (value: string | string[] | undefined): string | null =>
  typeof value === 'string' ? value : null
