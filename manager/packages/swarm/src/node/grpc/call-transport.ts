import { type ClientHttp2Stream, constants, type IncomingHttpHeaders } from 'node:http2'
import {
  create,
  type DescMessage,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf'
import { Code, ConnectError, type Transport } from '@connectrpc/connect'
import {
  createAsyncIterable,
  createMethodSerializationLookup,
  encodeEnvelope,
  pipe,
  transformDecompressEnvelope,
  transformParseEnvelope,
  transformSplitEnvelope,
} from '@connectrpc/connect/protocol'
import { createTransport, validateTrailer } from '@connectrpc/connect/protocol-grpc'
import type { ClientSession } from '@leastwise/external/connect/client-session.ts'
import { beginClientCall, type ResponseHeadersAndTrailers } from '../client/client-call.ts'
import { toFetchHeaders } from './fast-path-context.ts'

const GRPC_PREFIX_BYTES = 5

/**
 * Encodes a request message with its gRPC prefix.
 *
 * @throws ConnectError if the message cannot be encoded. Only the call with that message fails.
 */
function encodeFramed<I extends DescMessage>(input: I, message: MessageInitShape<I>): Uint8Array {
  try {
    return encodeEnvelope(0, toBinary(input, create(input, message)))
  } catch (error) {
    throw ConnectError.from(error, Code.Internal)
  }
}

const isPlainSuccessHeader = (header: ResponseHeadersAndTrailers['header']): boolean =>
  header[':status'] === 200 &&
  /^application\/grpc(?:\+proto)?$/.test(header['content-type'] ?? '') &&
  header['grpc-status'] === undefined &&
  header['grpc-encoding'] === undefined

const isPlainSuccessTrailer = (trailer: IncomingHttpHeaders): boolean =>
  trailer['grpc-status'] === '0' && trailer['grpc-status-details-bin'] === undefined

/**
 * Returns the message of a successful answer that has one uncompressed message and ordinary headers. Returns null for
 * any other answer.
 */
function decodePlainSuccessAnswer<O extends DescMessage>(
  output: O,
  { header, trailer }: ResponseHeadersAndTrailers,
  body: Buffer,
): MessageShape<O> | null {
  if (!isPlainSuccessHeader(header) || !isPlainSuccessTrailer(trailer) || body.length < GRPC_PREFIX_BYTES) return null
  if (body[0] !== 0 || body.readUInt32BE(1) !== body.length - GRPC_PREFIX_BYTES) return null
  try {
    return fromBinary(output, body.subarray(GRPC_PREFIX_BYTES))
  } catch {
    return null
  }
}

/** Creates a Connect transport that parses an answer which has already arrived. */
const createTransportForReceivedAnswer = (
  received: ResponseHeadersAndTrailers,
  body: AsyncIterable<Uint8Array>,
  readMaxBytes: number,
): Transport =>
  createTransport({
    httpClient: async () =>
      await Promise.resolve({
        status: received.header[':status'] ?? 0,
        header: toFetchHeaders(received.header),
        body,
        get trailer() {
          return toFetchHeaders(received.trailer)
        },
      }),
    baseUrl: 'https://manager',
    useBinaryFormat: true,
    interceptors: [],
    acceptCompression: [],
    sendCompression: null,
    compressMinBytes: 0,
    readMaxBytes,
    writeMaxBytes: Number.MAX_SAFE_INTEGER,
  })

/**
 * Sends the request messages in order. Nothing is written after the call has ended, because the HTTP/2 stream may be
 * closing.
 */
async function sendMessages<I extends DescMessage>(
  stream: ClientHttp2Stream,
  input: I,
  messages: AsyncIterable<MessageInitShape<I>>,
  isOver: () => boolean,
): Promise<void> {
  for await (const message of messages) {
    if (isOver()) return
    await new Promise<void>((resolve) => {
      stream.write(encodeFramed(input, message), () => {
        resolve()
      })
    })
  }
  if (!isOver()) stream.end()
}

/**
 * Creates the transport for a node's gRPC calls to its manager, over one connection. For an idle node, the transport of
 * the Connect library would use more time and memory than all other work of the node. Unusual answers are still passed
 * to Connect.
 */
export function createCallTransport(session: ClientSession, readMaxBytes: number): Transport {
  return {
    unary: async (method, signal, timeoutMs, headers, input) => {
      const received: ResponseHeadersAndTrailers = { header: {}, trailer: {} }
      const parts: Buffer[] = []
      const requestBytes = encodeFramed(method.input, input)
      await new Promise<void>((resolve, reject) => {
        const finish = beginClientCall(session, {
          method,
          signal,
          timeoutMs,
          headers,
          received,
          onOpen: (stream) => {
            let length = 0
            stream.on('data', (part: Buffer) => {
              parts.push(part)
              length += part.length
              if (length <= GRPC_PREFIX_BYTES + readMaxBytes) return
              finish()
              stream.close(constants.NGHTTP2_CANCEL)
            })
            stream.end(requestBytes)
          },
          onOver: (failure) => {
            if (failure === null) resolve()
            else reject(failure.error)
          },
        })
      })
      const body = Buffer.concat(parts)
      const message = decodePlainSuccessAnswer(method.output, received, body)
      if (message === null)
        return await createTransportForReceivedAnswer(received, createAsyncIterable([body]), readMaxBytes).unary(
          ...([method, undefined, undefined, undefined, input] as const),
        )
      return {
        stream: false,
        service: method.parent,
        method,
        message,
        get header() {
          return toFetchHeaders(received.header)
        },
        get trailer() {
          return toFetchHeaders(received.trailer)
        },
      }
    },
    stream: async (method, signal, timeoutMs, headers, input) => {
      const received: ResponseHeadersAndTrailers = { header: {}, trailer: {} }
      const limits = { readMaxBytes, writeMaxBytes: Number.MAX_SAFE_INTEGER }
      const serialization = createMethodSerializationLookup(method, undefined, undefined, limits)
      const state: { stream: ClientHttp2Stream | null; isOver: boolean; failure: { readonly error: Error } | null } = {
        stream: null,
        isOver: false,
        failure: null,
      }
      let wake = (): void => undefined
      const waitForChange = async (): Promise<void> => {
        await new Promise<void>((resolve) => {
          wake = resolve
        })
      }
      const requests = input[Symbol.asyncIterator]()
      const finish = beginClientCall(session, {
        method,
        signal,
        timeoutMs,
        headers,
        received,
        onOpen: (stream) => {
          state.stream = stream
          for (const event of ['response', 'readable'])
            stream.on(event, () => {
              wake()
            })
          const isOver = (): boolean => state.isOver
          sendMessages(stream, method.input, { [Symbol.asyncIterator]: () => requests }, isOver).catch(finish)
        },
        onOver: (failure) => {
          state.isOver = true
          state.failure = failure
          wake()
          // Stop the request iterator. Its producer may be waiting for a manager that no longer reads.
          requests.return?.().catch(() => undefined)
        },
      })
      const parts = async function* (): AsyncGenerator<Uint8Array, void, void> {
        for (;;) {
          if (state.failure !== null) throw state.failure.error
          const part = (state.stream?.read() ?? null) as Buffer | null
          if (part !== null) yield part
          else if (state.isOver) return
          else await waitForChange()
        }
      }
      const messages = async function* (): AsyncGenerator<MessageShape<(typeof method)['output']>, void, void> {
        try {
          while (received.header[':status'] === undefined && !state.isOver) await waitForChange()
          if (state.failure === null && !isPlainSuccessHeader(received.header)) {
            const fallback = createTransportForReceivedAnswer(received, parts(), readMaxBytes)
            yield* (await fallback.stream(method, undefined, undefined, undefined, createAsyncIterable([]))).message
            return
          }
          yield* pipe(
            parts(),
            transformSplitEnvelope(readMaxBytes),
            transformDecompressEnvelope(null, readMaxBytes),
            transformParseEnvelope(serialization.getO(true)),
          )
          if (!isPlainSuccessTrailer(received.trailer))
            validateTrailer(toFetchHeaders(received.trailer), toFetchHeaders(received.header))
        } finally {
          finish()
          // The stream is cancelled, because the manager may have answered before the whole request was sent.
          state.stream?.close(constants.NGHTTP2_CANCEL)
        }
      }
      return await Promise.resolve({
        stream: true,
        service: method.parent,
        method,
        message: messages(),
        get header() {
          return toFetchHeaders(received.header)
        },
        get trailer() {
          return toFetchHeaders(received.trailer)
        },
      })
    },
  }
}
