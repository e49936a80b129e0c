// The private and undocumented members of Node and socket.io that this package uses.
// docs/contributing/audit.md says what happens without each.

import type { ClientRequest, IncomingMessage, ServerResponse } from 'node:http'
import type { Http2ServerRequest, Http2ServerResponse } from 'node:http2'
import type { Agent } from 'node:https'
import type { Socket } from 'node:net'
import type { Readable } from 'node:stream'
import type { SecureContext, Server, TLSSocket } from 'node:tls'

/**
 * Whether the last byte has arrived. The public properties of a stream show the end only after the event `end`. The
 * property `complete` shows it only for HTTP/1.
 */
export const hasStreamEnded = (stream: Readable): boolean =>
  (Reflect.get(stream, '_readableState') as { readonly ended: boolean }).ended

/**
 * Marks the body of a request as unread. After the response, the HTTP/1 server discards only an unread body. Without
 * the mark, a refused upload would block its connection.
 */
export function markBodyUnread(request: Readable): void {
  Reflect.set(request, '_consuming', false)
}

/** Whether the HTTP/1 server has passed the socket of a request to a listener for `upgrade` or `connect`. */
export const isUpgraded = (request: Readable): boolean => Reflect.get(request, 'upgrade') === true

/** Returns the response to a request of `node:http` or `node:http2`; null if the request has none now. */
export function responseOf(request: IncomingMessage | Http2ServerRequest): Http2ServerResponse | ServerResponse | null {
  const { stream } = request as Partial<Http2ServerRequest>
  const holder = Object(stream ?? request.socket) as object
  const key =
    stream === undefined
      ? '_httpMessage'
      : Object.getOwnPropertySymbols(stream).find(({ description }) => description === 'response')
  const response = Reflect.get(holder, key ?? '') as Http2ServerResponse | ServerResponse | null | undefined
  // With pipelining, the socket may still have the response to an earlier request.
  return response?.req === request ? response : null
}

/** Returns what HTTP/1 sends on a socket at present: the response of a server, or the request of a client. */
export const currentMessageOf = (socket: Socket): ClientRequest | ServerResponse | null =>
  (Reflect.get(socket, '_httpMessage') as ClientRequest | ServerResponse | null | undefined) ?? null

/** Returns the response to a client's request; null until its headers have arrived. */
export const responseTo = (request: ClientRequest): IncomingMessage | null =>
  (Reflect.get(request, 'res') as IncomingMessage | null | undefined) ?? null

/** Whether HTTP/1 has used a socket and has released it, as after an upgrade. */
export const hasLeftHttp = (socket: Socket): boolean => Reflect.get(socket, 'parser') === null

/** Returns the TCP socket that carries a server's TLS socket. Addresses cannot identify it on a Unix socket. */
export const underlyingSocketOf = (socket: TLSSocket): object | null =>
  (Reflect.get(socket, '_parent') as object | null | undefined) ?? null

/** Returns the server that has accepted a socket. An `SNICallback` gets the socket as `this`, except under Deno. */
export const serverOf = (socket: TLSSocket | undefined): Server | null =>
  (Reflect.get(socket ?? {}, 'server') as Server | null | undefined) ?? null

/** Returns the context that `server.addContext` has added for a name. Node ignores it if there is an `SNICallback`. */
export function findAddedContext(server: Server, name: string): SecureContext | undefined {
  const contexts = Reflect.get(server, '_contexts') as readonly (readonly [RegExp, SecureContext])[] | undefined
  return contexts?.findLast(([pattern]) => pattern.test(name))?.[1]
}

/**
 * Calls `check` for each request of an agent. The public `createConnection` misses requests on reused connections.
 *
 * @param check - Returns the error with which the request fails, or null to send the request.
 */
export function checkEachRequest(agent: Agent, check: (request: ClientRequest) => Error | null): void {
  const internals = agent as unknown as { addRequest: (request: ClientRequest, ...rest: readonly unknown[]) => void }
  const addRequest = internals.addRequest.bind(agent)
  internals.addRequest = (request, ...rest) => {
    const error = check(request)
    if (error === null) addRequest(request, ...rest)
    else (request as unknown as { onSocket: (socket: undefined, error: Error) => void }).onSocket(undefined, error)
  }
}

/**
 * Takes an event before the functions of `socket.use`, which then do not see it. Their refusal is an error, at which
 * many servers disconnect. Returns false if the socket has no such functions.
 */
export function takeBeforeMiddleware(socket: object, event: string, listener: (...values: unknown[]) => void): boolean {
  const middleware: unknown = Reflect.get(socket, 'fns')
  if (!Array.isArray(middleware)) return false
  middleware.unshift(([name, ...values]: readonly unknown[], next: () => void) => {
    if (name === event) listener(...values)
    else next()
  })
  return true
}
