import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http2'
import { create, type DescMessage, type DescMethod, type MessageInitShape, type MessageShape } from '@bufbuild/protobuf'
import { Code, ConnectError, type ContextValues, type HandlerContext, type MethodImplSpec } from '@connectrpc/connect'
import {
  createMethodSerializationLookup,
  encodeEnvelope,
  type UniversalHandlerOptions,
  validateUniversalHandlerOptions,
} from '@connectrpc/connect/protocol'
import {
  contentTypeProto,
  grpcStatusOk,
  parseContentType,
  parseTimeout,
  setTrailerStatus,
} from '@connectrpc/connect/protocol-grpc'
import { callerKey, gateOf, returnsKey } from '../../access.ts'
import { toConnectError } from '../../wire/status.ts'
import type { CallStream } from '../http2/call-stream.ts'
import type { RequestMessage } from './request-body.ts'
import { type AnswerCutoff, PIECE_BYTES, writeChunk } from './write-answer.ts'

/** One gRPC request that the fast path may handle. */
export interface DirectCall {
  readonly stream: CallStream
  readonly headers: IncomingHttpHeaders
  readonly url: string
  readonly values: ContextValues
  readonly cut: AnswerCutoff
}

/**
 * A fast path for a method with one request message. It avoids the nested iterators and linked signals that Connect
 * needs for other protocols and for streamed requests. Those cause most of the cost of a call, and most of the memory
 * of a long stream.
 *
 * The answers are the same as Connect's, byte for byte. Unusual requests are left to Connect.
 */
export interface DirectMethod {
  /** Whether the fast path can handle the request, as far as its headers show. */
  readonly accepts: (call: DirectCall) => boolean
  /**
   * True for a server stream. Such a call lasts as long as the caller stays connected, and no longer needs its request
   * message.
   */
  readonly isStreaming: boolean
  /** Answers the call. Returns null if the request message is incomplete or invalid. */
  readonly answer: (message: RequestMessage, call: DirectCall) => Promise<void> | null
}

const HEAD_BYTES = 5

/** The abort reason of all calls. It is shared, because a new stack trace would cost more than the call. */
const OVER = new DOMException('This operation was aborted', 'AbortError')

/** Converts Node's headers, without the pseudo-headers of HTTP/2. */
export function headersOf(headers: IncomingHttpHeaders): Headers {
  const plain = new Headers()
  for (const [name, value] of Object.entries(headers))
    if (!name.startsWith(':')) for (const each of [value ?? []].flat()) plain.append(name, each)
  return plain
}

const isWhole = ({ bytes, refusal }: RequestMessage): boolean =>
  refusal === null &&
  bytes.length >= HEAD_BYTES &&
  bytes[0] === 0 &&
  new DataView(bytes.buffer, bytes.byteOffset).getUint32(1) === bytes.length - HEAD_BYTES

const HEADER = { ':status': 200, 'content-type': contentTypeProto }
const TRAILER = { 'grpc-status': grpcStatusOk }

/** The response headers and trailers that a handler has set. */
interface ResponseMetadata {
  header: Headers | null
  trailer: Headers | null
}

const headerOf = ({ header }: ResponseMetadata): OutgoingHttpHeaders =>
  header === null ? HEADER : { ':status': 200, ...Object.fromEntries(header) }
const trailerOf = ({ trailer }: ResponseMetadata): OutgoingHttpHeaders =>
  trailer === null ? TRAILER : Object.fromEntries(trailer)

function fail(metadata: ResponseMetadata, thrown: unknown): void {
  metadata.trailer ??= new Headers(TRAILER)
  setTrailerStatus(metadata.trailer, toConnectError(thrown))
}

/** The context that a handler receives. The signal and the headers are created on first use. */
class DirectContext implements HandlerContext {
  readonly requestMethod = 'POST'
  readonly protocolName = 'grpc'
  readonly method: DescMethod
  readonly #call: DirectCall
  readonly #metadata: ResponseMetadata
  readonly #endsAt: number | undefined
  #requestHeader: Headers | null = null
  #signal: AbortSignal | null = null

  constructor(method: DescMethod, call: DirectCall, metadata: ResponseMetadata) {
    this.method = method
    this.#call = call
    this.#metadata = metadata
    const leftMs = timeoutOf(call)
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
    return (this.#requestHeader ??= headersOf(this.#call.headers))
  }
  get responseHeader(): Headers {
    return (this.#metadata.header ??= new Headers({ 'content-type': contentTypeProto }))
  }
  get responseTrailer(): Headers {
    return (this.#metadata.trailer ??= new Headers(TRAILER))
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
        : setTimeout(() => {
            controller.abort(timeoutError())
          }, leftMs)
    this.#call.stream.whenOver(() => {
      clearTimeout(late)
      controller.abort(OVER)
    })
    this.#signal = controller.signal
    return controller.signal
  }
}

const timeoutError = (): ConnectError => new ConnectError('the operation timed out', Code.DeadlineExceeded)

/**
 * Stops the iterator when the call ends, even while it waits for a message. This package's iterators stop at once. A
 * generator stops through the signal of its call.
 */
function returnWith(stream: CallStream, messages: AsyncIterator<unknown>): void {
  stream.whenOver(() => {
    messages.return?.().catch(() => undefined)
  })
}

function returnAfter(
  leftMs: number,
  stream: CallStream,
  messages: AsyncIterator<unknown>,
  metadata: ResponseMetadata,
): void {
  const late = setTimeout(() => {
    fail(metadata, timeoutError())
    messages.return?.().catch(() => undefined)
  }, leftMs)
  stream.whenOver(() => {
    clearTimeout(late)
  })
}

/** Returns the caller's timeout for the whole answer, in milliseconds. */
function timeoutOf({ headers }: DirectCall): number | undefined {
  const timeout = headers['grpc-timeout']
  return timeout === undefined ? undefined : parseTimeout(singleValue(timeout), Infinity).timeoutMs
}

/** Returns the value of a header, or null if the header is missing or repeated. */
const singleValue = (value: string | string[] | undefined): string | null => (typeof value === 'string' ? value : null)

/**
 * @param maxCallMs - The longest timeout that a caller may ask for.
 * @returns null if the method has a streamed request, or if the access check is not its only interceptor.
 */
export function createDirectMethod(
  spec: MethodImplSpec,
  options: Partial<UniversalHandlerOptions>,
  maxCallMs: number,
): DirectMethod | null {
  const limits = validateUniversalHandlerOptions(options)
  const [interceptor, ...others] = limits.interceptors
  const gate = interceptor === undefined || others.length > 0 ? undefined : gateOf(interceptor)
  if (gate === undefined || (spec.kind !== 'unary' && spec.kind !== 'server_streaming')) return null
  const { method } = spec
  const serialization = createMethodSerializationLookup(method, undefined, undefined, limits)
  const [input, output] = [serialization.getI(true), serialization.getO(true)]
  const checkCaller = ({ values }: DirectCall): void => {
    gate(method.parent.typeName, method.name, values.get(callerKey))
  }
  /** Caches the encoding of frozen messages. A handler that returns the same message again saves most of the work. */
  const known = new WeakMap<object, Uint8Array>()
  const encodeMessage = (message: MessageInitShape<DescMessage>): Uint8Array => {
    const before = known.get(message)
    if (before !== undefined) return before
    const piece = encodeEnvelope(0, output.serialize(create(method.output, message)))
    if (Object.isFrozen(message)) known.set(message, piece)
    return piece
  }

  const answerUnary = async (request: MessageShape<DescMessage>, call: DirectCall): Promise<void> => {
    if (spec.kind !== 'unary') return
    const metadata: ResponseMetadata = { header: null, trailer: null }
    let piece: Uint8Array | undefined
    try {
      checkCaller(call)
      piece = encodeMessage(await spec.impl(request, new DirectContext(method, call, metadata)))
    } catch (thrown) {
      fail(metadata, thrown)
    }
    const { stream, cut } = call
    if (stream.isOver) return
    stream.respond(headerOf(metadata))
    if (piece === undefined || piece.length <= PIECE_BYTES) stream.end(() => trailerOf(metadata), piece)
    else if (await writeChunk(stream, piece, cut)) stream.end(() => trailerOf(metadata))
  }

  /** Writes a streamed answer. It holds no reference to the request, so that the request can be freed. */
  const writeStream = async (
    stream: CallStream,
    messages: AsyncIterator<MessageInitShape<DescMessage>>,
    metadata: ResponseMetadata,
    cut: AnswerCutoff,
  ): Promise<void> => {
    let hasBegun = false
    try {
      for (;;) {
        const next = await messages.next()
        if (next.done === true || stream.isOver) break
        if (!hasBegun) stream.respond(headerOf(metadata))
        hasBegun = true
        if (!(await writeChunk(stream, encodeMessage(next.value), cut))) break
      }
    } catch (thrown) {
      fail(metadata, thrown)
    }
    if (stream.isOver) return
    if (!hasBegun) stream.respond(headerOf(metadata))
    stream.end(() => trailerOf(metadata))
  }

  const answerStream = (request: MessageShape<DescMessage>, call: DirectCall): Promise<void> => {
    if (spec.kind !== 'server_streaming') return Promise.resolve()
    const { stream, cut } = call
    const metadata: ResponseMetadata = { header: null, trailer: null }
    let messages: AsyncIterator<MessageInitShape<DescMessage>>
    try {
      // Check access again: a caller that delays its request message may have lost its rights since the headers.
      checkCaller(call)
      call.values.set(returnsKey, true)
      messages = spec.impl(request, new DirectContext(method, call, metadata))[Symbol.asyncIterator]()
    } catch (thrown) {
      fail(metadata, thrown)
      stream.respond(headerOf(metadata))
      stream.end(() => trailerOf(metadata))
      return Promise.resolve()
    }
    returnWith(stream, messages)
    const leftMs = timeoutOf(call)
    if (leftMs !== undefined) returnAfter(leftMs, stream, messages, metadata)
    return writeStream(stream, messages, metadata, cut)
  }

  return {
    isStreaming: spec.kind === 'server_streaming',
    accepts: (call) => {
      const { headers } = call
      if (parseContentType(singleValue(headers['content-type']))?.binary !== true) return false
      if ((headers['grpc-encoding'] ?? 'identity') !== 'identity') return false
      if (headers['grpc-timeout'] !== undefined) {
        const timeout = singleValue(headers['grpc-timeout'])
        if (timeout === null || parseTimeout(timeout, maxCallMs).error !== undefined) return false
      }
      if (spec.kind === 'unary') return true
      // A caller without access to a stream is refused before its request message is read.
      try {
        checkCaller(call)
        return true
      } catch {
        return false
      }
    },
    answer: (message, call) => {
      if (!isWhole(message)) return null
      let request: MessageShape<DescMessage>
      try {
        request = input.parse(message.bytes.subarray(HEAD_BYTES))
      } catch {
        return null
      }
      return spec.kind === 'unary' ? answerUnary(request, call) : answerStream(request, call)
    },
  }
}
