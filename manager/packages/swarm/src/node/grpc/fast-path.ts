import { create, type DescMessage, type MessageInitShape, type MessageShape } from '@bufbuild/protobuf'
import type { MethodImplSpec } from '@connectrpc/connect'
import {
  createMethodSerializationLookup,
  encodeEnvelope,
  type UniversalHandlerOptions,
  validateUniversalHandlerOptions,
} from '@connectrpc/connect/protocol'
import { accessCheckOf, callerKey, serverStopsIteratorContextKey } from '../../access.ts'
import type { CallStream } from '../http2/call-stream.ts'
import {
  type FastPathCall,
  FastPathContext,
  isBinaryGrpc,
  type ResponseMetadata,
  readGrpcTimeout,
  setErrorTrailer,
  singleHeaderValue,
  timeoutError,
  toResponseHeaders,
  toResponseTrailers,
} from './fast-path-context.ts'
import { type RequestMessage, readMessageLength } from './request-body.ts'
import { type UnreadAnswerTerminator, WRITE_CHUNK_BYTES, writeChunk } from './write-answer.ts'

/**
 * A fast path for a method with one request message. The fast path avoids the nested iterators and linked signals that
 * the Connect library needs for other protocols and for streamed requests. Those iterators and signals cause most of
 * the cost of a call, and most of the memory use of a long stream.
 *
 * The answers are the same as Connect's, byte for byte. Unusual requests are left to Connect.
 */
export interface FastPathMethod {
  /** Whether the fast path can handle the request, judged only by the request headers. */
  readonly accepts: (call: FastPathCall) => boolean
  /**
   * True for a server stream. Such a call lasts as long as the caller stays connected, and no longer needs its request
   * message.
   */
  readonly isStreaming: boolean
  /** Answers the call. Returns null if the request message is incomplete or invalid. */
  readonly answer: (message: RequestMessage, call: FastPathCall) => Promise<void> | null
}

const GRPC_PREFIX_BYTES = 5

const isCompleteMessage = ({ bytes, refusal }: RequestMessage): boolean =>
  refusal === null &&
  bytes.length >= GRPC_PREFIX_BYTES &&
  bytes[0] === 0 &&
  readMessageLength(bytes) === bytes.length - GRPC_PREFIX_BYTES

/**
 * Stops the iterator when the call ends, even while the iterator waits for a message. This package's iterators stop at
 * once. A generator function stops only through the abort signal of the call.
 */
function stopIteratorWhenCallEnds(stream: CallStream, messages: AsyncIterator<unknown>): void {
  stream.whenOver(() => {
    messages.return?.().catch(() => undefined)
  })
}

function stopIteratorAfterTimeout(
  leftMs: number,
  stream: CallStream,
  messages: AsyncIterator<unknown>,
  metadata: ResponseMetadata,
): void {
  const late = setTimeout(() => {
    setErrorTrailer(metadata, timeoutError())
    messages.return?.().catch(() => undefined)
  }, leftMs)
  stream.whenOver(() => {
    clearTimeout(late)
  })
}

/**
 * Creates the fast path for a gRPC method.
 *
 * @param maxCallMs - The longest timeout that a caller may ask for.
 * @returns null if the method has a streamed request, or if the access check is not its only interceptor.
 */
export function createFastPathMethod(
  spec: MethodImplSpec,
  options: Partial<UniversalHandlerOptions>,
  maxCallMs: number,
): FastPathMethod | null {
  const limits = validateUniversalHandlerOptions(options)
  const [interceptor, ...others] = limits.interceptors
  const gate = interceptor === undefined || others.length > 0 ? undefined : accessCheckOf(interceptor)
  if (gate === undefined || (spec.kind !== 'unary' && spec.kind !== 'server_streaming')) return null
  const { method } = spec
  const serialization = createMethodSerializationLookup(method, limits.binaryOptions, undefined, limits)
  const [input, output] = [serialization.getI(true), serialization.getO(true)]
  const name = `${method.parent.typeName}/${method.name}`
  const checkCaller = ({ values }: FastPathCall): void => {
    gate(name, values.get(callerKey))
  }
  /**
   * Caches the encoded bytes of frozen messages. If a handler returns the same message again, the cache saves most of
   * the work of the call.
   */
  const known = new WeakMap<object, Uint8Array>()
  const encodeMessage = (message: MessageInitShape<DescMessage>): Uint8Array => {
    const before = known.get(message)
    if (before !== undefined) return before
    const piece = encodeEnvelope(0, output.serialize(create(method.output, message)))
    if (Object.isFrozen(message)) known.set(message, piece)
    return piece
  }

  const answerUnary = async (request: MessageShape<DescMessage>, call: FastPathCall): Promise<void> => {
    if (spec.kind !== 'unary') return
    const metadata: ResponseMetadata = { header: null, trailer: null }
    let piece: Uint8Array | undefined
    try {
      checkCaller(call)
      piece = encodeMessage(await spec.impl(request, new FastPathContext(method, call, metadata)))
    } catch (thrown) {
      setErrorTrailer(metadata, thrown)
    }
    const { stream, cut } = call
    if (stream.isOver) return
    stream.respond(toResponseHeaders(metadata))
    if (piece === undefined || piece.length <= WRITE_CHUNK_BYTES) stream.end(() => toResponseTrailers(metadata), piece)
    else if (await writeChunk(stream, piece, cut)) stream.end(() => toResponseTrailers(metadata))
  }

  /**
   * Writes a streamed answer. This function holds no reference to the request, so that the request can be
   * garbage-collected.
   */
  const writeStream = async (
    stream: CallStream,
    messages: AsyncIterator<MessageInitShape<DescMessage>>,
    metadata: ResponseMetadata,
    cut: UnreadAnswerTerminator,
  ): Promise<void> => {
    let hasBegun = false
    try {
      for (;;) {
        const next = await messages.next()
        if (next.done === true || stream.isOver) break
        if (!hasBegun) stream.respond(toResponseHeaders(metadata))
        hasBegun = true
        if (!(await writeChunk(stream, encodeMessage(next.value), cut))) break
      }
    } catch (thrown) {
      setErrorTrailer(metadata, thrown)
    }
    if (stream.isOver) return
    if (!hasBegun) stream.respond(toResponseHeaders(metadata))
    stream.end(() => toResponseTrailers(metadata))
  }

  const answerStream = (request: MessageShape<DescMessage>, call: FastPathCall): Promise<void> => {
    if (spec.kind !== 'server_streaming') return Promise.resolve()
    const { stream, cut } = call
    const metadata: ResponseMetadata = { header: null, trailer: null }
    let messages: AsyncIterator<MessageInitShape<DescMessage>>
    try {
      // Access is checked again. A caller that delays its request message may have lost its rights after it sent the
      // headers.
      checkCaller(call)
      call.values.set(serverStopsIteratorContextKey, true)
      messages = spec.impl(request, new FastPathContext(method, call, metadata))[Symbol.asyncIterator]()
    } catch (thrown) {
      setErrorTrailer(metadata, thrown)
      stream.respond(toResponseHeaders(metadata))
      stream.end(() => toResponseTrailers(metadata))
      return Promise.resolve()
    }
    stopIteratorWhenCallEnds(stream, messages)
    const leftMs = readGrpcTimeout(call)
    if (leftMs !== undefined) stopIteratorAfterTimeout(leftMs, stream, messages, metadata)
    return writeStream(stream, messages, metadata, cut)
  }

  return {
    isStreaming: spec.kind === 'server_streaming',
    accepts: (call) => {
      const { headers } = call
      if (!isBinaryGrpc(singleHeaderValue(headers['content-type']))) return false
      if ((headers['grpc-encoding'] ?? 'identity') !== 'identity') return false
      if (headers['grpc-timeout'] !== undefined && (readGrpcTimeout(call) ?? Infinity) > maxCallMs) return false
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
      if (!isCompleteMessage(message)) return null
      let request: MessageShape<DescMessage>
      try {
        request = input.parse(message.bytes.subarray(GRPC_PREFIX_BYTES))
      } catch {
        return null
      }
      return spec.kind === 'unary' ? answerUnary(request, call) : answerStream(request, call)
    },
  }
}
