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
import type { Question } from './request-body.ts'
import { type Cut, PIECE_BYTES, writeChunk } from './write-answer.ts'

/** One request. */
export interface DirectCall {
  readonly stream: CallStream
  readonly headers: IncomingHttpHeaders
  readonly url: string
  readonly values: ContextValues
  readonly cut: Cut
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
  readonly takes: (call: DirectCall) => boolean
  /** True for a server stream. It lasts as long as the caller stays, and no longer needs its request message. */
  readonly goesOn: boolean
  /** Answers the call. Returns null if the request message is incomplete or invalid. */
  readonly answer: (question: Question, call: DirectCall) => Promise<void> | null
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

const isWhole = ({ bytes, refusal }: Question): boolean =>
  refusal === null &&
  bytes.length >= HEAD_BYTES &&
  bytes[0] === 0 &&
  new DataView(bytes.buffer, bytes.byteOffset).getUint32(1) === bytes.length - HEAD_BYTES

const HEADER = { ':status': 200, 'content-type': contentTypeProto }
const TRAILER = { 'grpc-status': grpcStatusOk }

/** The response headers and trailers that a handler has set. */
interface Said {
  header: Headers | null
  trailer: Headers | null
}

const headerOf = ({ header }: Said): OutgoingHttpHeaders =>
  header === null ? HEADER : { ':status': 200, ...Object.fromEntries(header) }
const trailerOf = ({ trailer }: Said): OutgoingHttpHeaders => (trailer === null ? TRAILER : Object.fromEntries(trailer))

function fail(said: Said, thrown: unknown): void {
  said.trailer ??= new Headers(TRAILER)
  setTrailerStatus(said.trailer, toConnectError(thrown))
}

/** The context that a handler receives. The signal and the headers are created on first use. */
class DirectContext implements HandlerContext {
  readonly requestMethod = 'POST'
  readonly protocolName = 'grpc'
  readonly method: DescMethod
  readonly #call: DirectCall
  readonly #said: Said
  readonly #endsAt: number | undefined
  #requestHeader: Headers | null = null
  #signal: AbortSignal | null = null

  constructor(method: DescMethod, call: DirectCall, said: Said) {
    this.method = method
    this.#call = call
    this.#said = said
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
    return (this.#said.header ??= new Headers({ 'content-type': contentTypeProto }))
  }
  get responseTrailer(): Headers {
    return (this.#said.trailer ??= new Headers(TRAILER))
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
            controller.abort(tooLate())
          }, leftMs)
    this.#call.stream.whenOver(() => {
      clearTimeout(late)
      controller.abort(OVER)
    })
    this.#signal = controller.signal
    return controller.signal
  }
}

const tooLate = (): ConnectError => new ConnectError('the operation timed out', Code.DeadlineExceeded)

/**
 * Stops the iterator when the call ends, even while it waits for a message. This package's iterators stop at once. A
 * generator stops through the signal of its call.
 */
function returnWith(stream: CallStream, messages: AsyncIterator<unknown>): void {
  stream.whenOver(() => {
    messages.return?.().catch(() => undefined)
  })
}

function returnAfter(leftMs: number, stream: CallStream, messages: AsyncIterator<unknown>, said: Said): void {
  const late = setTimeout(() => {
    fail(said, tooLate())
    messages.return?.().catch(() => undefined)
  }, leftMs)
  stream.whenOver(() => {
    clearTimeout(late)
  })
}

/** Returns the caller's timeout for the whole answer, in milliseconds. */
function timeoutOf({ headers }: DirectCall): number | undefined {
  const timeout = headers['grpc-timeout']
  return timeout === undefined ? undefined : parseTimeout(single(timeout), Infinity).timeoutMs
}

/** Returns the value of a header, or null if the header is missing or repeated. */
const single = (value: string | string[] | undefined): string | null => (typeof value === 'string' ? value : null)

/**
 * @param maxCallMs - Longest time that a caller may ask for.
 * @returns null if the method has a streamed request, or if our access gate is not its only interceptor.
 */
export function directMethod(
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
  const judge = ({ values }: DirectCall): void => {
    gate(method.parent.typeName, method.name, values.get(callerKey))
  }
  /** Caches the encoding of frozen messages. A handler that returns the same message again saves most of the work. */
  const known = new WeakMap<object, Uint8Array>()
  const pieceOf = (message: MessageInitShape<DescMessage>): Uint8Array => {
    const before = known.get(message)
    if (before !== undefined) return before
    const piece = encodeEnvelope(0, output.serialize(create(method.output, message)))
    if (Object.isFrozen(message)) known.set(message, piece)
    return piece
  }

  const once = async (asked: MessageShape<DescMessage>, call: DirectCall): Promise<void> => {
    if (spec.kind !== 'unary') return
    const said: Said = { header: null, trailer: null }
    let piece: Uint8Array | undefined
    try {
      judge(call)
      piece = pieceOf(await spec.impl(asked, new DirectContext(method, call, said)))
    } catch (thrown) {
      fail(said, thrown)
    }
    const { stream, cut } = call
    if (stream.isOver) return
    stream.respond(headerOf(said))
    if (piece === undefined || piece.length <= PIECE_BYTES) stream.end(() => trailerOf(said), piece)
    else if (await writeChunk(stream, piece, cut)) stream.end(() => trailerOf(said))
  }

  /** Writes a streamed answer. It holds no reference to the request, so that the request can be freed. */
  const follow = async (
    stream: CallStream,
    messages: AsyncIterator<MessageInitShape<DescMessage>>,
    said: Said,
    cut: Cut,
  ): Promise<void> => {
    let hasBegun = false
    try {
      for (;;) {
        const next = await messages.next()
        if (next.done === true || stream.isOver) break
        if (!hasBegun) stream.respond(headerOf(said))
        hasBegun = true
        if (!(await writeChunk(stream, pieceOf(next.value), cut))) break
      }
    } catch (thrown) {
      fail(said, thrown)
    }
    if (stream.isOver) return
    if (!hasBegun) stream.respond(headerOf(said))
    stream.end(() => trailerOf(said))
  }

  const begin = (asked: MessageShape<DescMessage>, call: DirectCall): Promise<void> => {
    if (spec.kind !== 'server_streaming') return Promise.resolve()
    const { stream, cut } = call
    const said: Said = { header: null, trailer: null }
    let messages: AsyncIterator<MessageInitShape<DescMessage>>
    try {
      // Check access again: a caller that delays its request message may have lost its rights since the headers.
      judge(call)
      call.values.set(returnsKey, true)
      messages = spec.impl(asked, new DirectContext(method, call, said))[Symbol.asyncIterator]()
    } catch (thrown) {
      fail(said, thrown)
      stream.respond(headerOf(said))
      stream.end(() => trailerOf(said))
      return Promise.resolve()
    }
    returnWith(stream, messages)
    const leftMs = timeoutOf(call)
    if (leftMs !== undefined) returnAfter(leftMs, stream, messages, said)
    return follow(stream, messages, said, cut)
  }

  return {
    goesOn: spec.kind === 'server_streaming',
    takes: (call) => {
      const { headers } = call
      if (parseContentType(single(headers['content-type']))?.binary !== true) return false
      if ((headers['grpc-encoding'] ?? 'identity') !== 'identity') return false
      if (headers['grpc-timeout'] !== undefined) {
        const timeout = single(headers['grpc-timeout'])
        if (timeout === null || parseTimeout(timeout, maxCallMs).error !== undefined) return false
      }
      if (spec.kind === 'unary') return true
      // A caller without access to a stream is refused before its request message is read.
      try {
        judge(call)
        return true
      } catch {
        return false
      }
    },
    answer: (question, call) => {
      if (!isWhole(question)) return null
      let asked: MessageShape<DescMessage>
      try {
        asked = input.parse(question.bytes.subarray(HEAD_BYTES))
      } catch {
        return null
      }
      return spec.kind === 'unary' ? once(asked, call) : begin(asked, call)
    },
  }
}
