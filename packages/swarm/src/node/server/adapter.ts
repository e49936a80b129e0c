import type { IncomingHttpHeaders } from 'node:http2'
import {
  type ConnectRouter,
  createConnectRouter,
  createContextValues,
  createServiceImplSpec,
} from '@connectrpc/connect'
import { createMethodUrl, type UniversalHandler } from '@connectrpc/connect/protocol'
import type { PeerIdentity } from '@leastwise/identity'
import { callerKey, cutKey, reachedKey } from '../../access.ts'
import { type DirectCall, type DirectMethod, directMethod, headersOf } from '../grpc/direct-calls.ts'
import { Held, type Question, readQuestion, requestBody, requestMessages } from '../grpc/request-body.ts'
import { Cut, writeAnswer } from '../grpc/write-answer.ts'
import type { CallStream } from '../http2/call-stream.ts'
import type { PeerShare } from './peer-share.ts'

/** Who sends a request, as his connection proved it, and what he may take. */
export interface Caller {
  readonly peer: PeerIdentity | null
  readonly share: PeerShare
  /** Where his connection has reached this server, `host:port`. */
  readonly reached: string
}

/** Answers one request of HTTP/2. Whatever is wrong with it costs that request. */
export type CallHandler = (stream: CallStream, headers: IncomingHttpHeaders, caller: Caller) => void

/** Options of {@link createCallHandler}. */
export interface CallHandlerOptions {
  readonly routes: (router: ConnectRouter) => void
  readonly maxCallMs: number
}

/** How calls to one path are answered. */
interface Method {
  readonly handler: UniversalHandler
  readonly directly: DirectMethod | null
  readonly url: string
}

/** Not awaited by those who have the request: it would stay in memory for as long as the answer goes on. */
function closeOnFault(stream: CallStream, answered: Promise<void>): void {
  answered.catch(() => {
    stream.close()
  })
}

/**
 * The one door between HTTP/2 and the handlers: gRPC and nothing else.
 *
 * An unknown path gets 404, which gRPC clients read as "unimplemented"; a hand-made status would need trailers only, and a
 * stock engine ends its session over any other form.
 */
export function createCallHandler({ routes, maxCallMs }: CallHandlerOptions): CallHandler {
  const router = createConnectRouter({
    grpc: true,
    grpcWeb: false,
    connect: false,
    acceptCompression: [],
    maxTimeoutMs: maxCallMs,
  })
  const direct = new Map<string, DirectMethod>()
  const recording: ConnectRouter = {
    ...router,
    service: (service, implementation, options = {}) => {
      router.service(service, implementation, options)
      for (const spec of Object.values(createServiceImplSpec(service, implementation).methods)) {
        const method = directMethod(spec, options, maxCallMs)
        if (method !== null) direct.set(createMethodUrl('/', spec.method), method)
      }
      return recording
    },
  }
  routes(recording)
  const methods = new Map(
    router.handlers.map((handler): [string, Method] => {
      const { requestPath } = handler
      // What the caller says of the host is of no use, and need not be one.
      return [requestPath, { handler, directly: direct.get(requestPath) ?? null, url: `https://manager${requestPath}` }]
    }),
  )

  const byConnect = async (
    handler: UniversalHandler,
    call: DirectCall,
    held: Held,
    read: () => Promise<Question>,
  ): Promise<void> => {
    const { stream, headers, url, values, cut } = call
    const over = new AbortController()
    stream.whenOver(() => {
      over.abort()
    })
    const asksOnce = handler.method.methodKind === 'unary' || handler.method.methodKind === 'server_streaming'
    const { status, header, body, trailer } = await handler({
      ...{ httpVersion: '2.0', method: headers[':method'] ?? '', url, header: headersOf(headers) },
      ...{ signal: over.signal, contextValues: values },
      body: asksOnce ? requestBody(read) : requestMessages(stream, held),
    })
    const answer = {
      header: () => ({ ':status': status, ...Object.fromEntries(header ?? []) }),
      body: body ?? null,
      trailer: () => Object.fromEntries(trailer ?? []),
    }
    await writeAnswer(stream, answer, cut)
  }

  const work = async (
    { handler, directly, url }: Method,
    stream: CallStream,
    headers: IncomingHttpHeaders,
    { peer, share, reached }: Caller,
  ): Promise<void> => {
    const cut = new Cut(stream)
    const held = new Held(share)
    const values = createContextValues().set(callerKey, peer).set(reachedKey, reached).set(cutKey, cut.now)
    const call = { stream, headers, url, values, cut }
    if (directly === null || headers[':method'] !== 'POST' || !directly.takes(call)) {
      stream.whenOver(held.end)
      await byConnect(handler, call, held, async () => await readQuestion(stream, held))
      return
    }
    const question = await readQuestion(stream, held)
    const answered = directly.answer(question, call)
    // What goes on for long lets go of its question.
    if (answered !== null && directly.goesOn) held.end()
    else stream.whenOver(held.end)
    closeOnFault(stream, answered ?? byConnect(handler, call, held, async () => await Promise.resolve(question)))
  }

  return (stream, headers, caller) => {
    const method = methods.get(headers[':path'] ?? '')
    if (method === undefined) {
      stream.refuse(404)
      return
    }
    work(method, stream, headers, caller).catch(() => {
      stream.close()
    })
  }
}
