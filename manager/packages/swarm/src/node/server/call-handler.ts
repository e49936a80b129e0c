import type { IncomingHttpHeaders } from 'node:http2'
import {
  type ConnectRouter,
  createConnectRouter,
  createContextValues,
  createServiceImplSpec,
} from '@connectrpc/connect'
import { createMethodUrl, type UniversalHandler } from '@connectrpc/connect/protocol'
import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import { callerKey, localAddressContextKey, resetCallContextKey } from '../../access.ts'
import { createFastPathMethod, type FastPathMethod } from '../grpc/fast-path.ts'
import { type FastPathCall, toFetchHeaders } from '../grpc/fast-path-context.ts'
import { exceedsFieldLimit, limitFields } from '../grpc/field-limit.ts'
import {
  MemoryReservation,
  type RequestMessage,
  readRequestMessage,
  streamRequestBody,
  streamRequestMessages,
} from '../grpc/request-body.ts'
import { UnreadAnswerTerminator, writeAnswer } from '../grpc/write-answer.ts'
import type { CallStream } from '../http2/call-stream.ts'
import type { PeerQuota } from './peer-quotas.ts'

/**
 * The peer that sent a request, and that peer's resource quota. The peer was authenticated when its connection opened.
 */
export interface AuthenticatedCaller {
  readonly peer: PeerIdentity | null
  readonly share: PeerQuota
  /** The local address on which the connection arrived, as `host:port`. */
  readonly reached: string
}

/** Answers one HTTP/2 request. A faulty request affects no other request. */
export type CallHandler = (stream: CallStream, headers: IncomingHttpHeaders, caller: AuthenticatedCaller) => void

/** Options of {@link createCallHandler}. */
export interface CallHandlerOptions {
  readonly routes: (router: ConnectRouter) => void
  readonly maxCallMs: number
}

/** The handlers for the calls to one path. */
interface MethodRoute {
  readonly handler: UniversalHandler
  readonly directly: FastPathMethod | null
  readonly url: string
}

/**
 * Closes the stream if the answer fails. Code that calls this function does not await the answer, because awaiting
 * would keep the request in memory until the answer ends.
 */
function closeStreamOnFailure(stream: CallStream, answered: Promise<void>): void {
  answered.catch(() => {
    stream.close()
  })
}

/**
 * Creates the single entry point from HTTP/2 to the handlers. Only gRPC requests are accepted.
 *
 * An unknown path gets 404, which gRPC clients read as "unimplemented". An explicit gRPC status would need a
 * trailers-only response, because a stock Docker engine ends its session on any other form of response.
 */
export function createCallHandler({ routes, maxCallMs }: CallHandlerOptions): CallHandler {
  const router = createConnectRouter({
    grpc: true,
    grpcWeb: false,
    connect: false,
    acceptCompression: [],
    maxTimeoutMs: maxCallMs,
  })
  const direct = new Map<string, FastPathMethod>()
  const recording: ConnectRouter = {
    ...router,
    service: (service, implementation, options = {}) => {
      router.service(service, implementation, options)
      for (const spec of Object.values(createServiceImplSpec(service, implementation).methods)) {
        const method = createFastPathMethod(spec, options, maxCallMs)
        if (method !== null) direct.set(createMethodUrl('/', spec.method), method)
      }
      return recording
    },
  }
  routes(recording)
  const methods = new Map(
    router.handlers.map((handler): [string, MethodRoute] => {
      const { requestPath } = handler
      // The URL has a fixed host name. The host name from the caller's request is not needed, and may be invalid.
      return [requestPath, { handler, directly: direct.get(requestPath) ?? null, url: `https://manager${requestPath}` }]
    }),
  )

  const answerWithConnect = async (
    handler: UniversalHandler,
    call: FastPathCall,
    reservation: MemoryReservation,
    read: () => Promise<RequestMessage>,
  ): Promise<void> => {
    const { stream, headers, url, values, cut } = call
    const over = new AbortController()
    stream.whenOver(() => {
      over.abort()
    })
    const hasOneRequest = handler.method.methodKind === 'unary' || handler.method.methodKind === 'server_streaming'
    const messages = hasOneRequest ? streamRequestBody(read) : streamRequestMessages(stream, reservation)
    const { status, header, body, trailer } = await handler({
      httpVersion: '2.0',
      method: headers[':method'] ?? '',
      url,
      header: toFetchHeaders(headers),
      signal: over.signal,
      contextValues: values,
      body: limitFields(messages, handler.method, call),
    })
    const answer = {
      header: () => ({ ':status': status, ...Object.fromEntries(header ?? []) }),
      body: body ?? null,
      trailer: () => Object.fromEntries(trailer ?? []),
    }
    await writeAnswer(stream, answer, cut)
  }

  const answerCall = async (
    { handler, directly, url }: MethodRoute,
    stream: CallStream,
    headers: IncomingHttpHeaders,
    { peer, share, reached }: AuthenticatedCaller,
  ): Promise<void> => {
    const cut = new UnreadAnswerTerminator(stream)
    const reservation = new MemoryReservation(share)
    const values = createContextValues()
      .set(callerKey, peer)
      .set(localAddressContextKey, reached)
      .set(resetCallContextKey, cut.now)
    const call = { stream, headers, url, values, cut }
    if (directly === null || headers[':method'] !== 'POST' || !directly.accepts(call)) {
      stream.whenOver(reservation.end)
      await answerWithConnect(handler, call, reservation, async () => await readRequestMessage(stream, reservation))
      return
    }
    const message = await readRequestMessage(stream, reservation)
    const answered = exceedsFieldLimit(message.bytes, handler.method, call) ? null : directly.answer(message, call)
    // A server stream can last a long time, so the memory that was reserved for its request is released at once.
    if (answered !== null && directly.isStreaming) reservation.end()
    else stream.whenOver(reservation.end)
    closeStreamOnFailure(
      stream,
      answered ?? answerWithConnect(handler, call, reservation, async () => await Promise.resolve(message)),
    )
  }

  return (stream, headers, caller) => {
    const method = methods.get(headers[':path'] ?? '')
    if (method === undefined) {
      stream.refuse(404)
      return
    }
    answerCall(method, stream, headers, caller).catch(() => {
      stream.close()
    })
  }
}
