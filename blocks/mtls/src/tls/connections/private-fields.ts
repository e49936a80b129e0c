// The private and undocumented members of Node and `@grpc/grpc-js` that this package uses.
// docs/contributing/audit.md says what happens without each.

import type { Http2Session } from 'node:http2'
import type { Agent, RequestOptions } from 'node:https'
import { Socket } from 'node:net'
import type { Server, TLSSocket } from 'node:tls'

/** The object through which `@grpc/grpc-js` adds TLS to a socket. */
export interface GrpcConnector {
  connect: (socket: Socket) => Promise<{ socket: Socket; secure: boolean }>
}

/** The part of the channel credentials of `@grpc/grpc-js` that `hotGrpcChannel` needs. */
export interface GrpcCredentials {
  _createSecureConnector: (...call: never[]) => GrpcConnector
}

/** Replaces the TLS handshake of gRPC credentials. No public member gives access to the socket. */
export function replaceGrpcHandshake(credentials: GrpcCredentials, connect: GrpcConnector['connect']): void {
  const create = credentials._createSecureConnector.bind(credentials)
  credentials._createSecureConnector = (...call) => Object.assign(create(...call), { connect })
}

/** A call of a gRPC channel that reports its end once, whatever its status is. */
interface WatchableCall {
  addStatusWatcher: (watcher: () => void) => void
}

const isWatchable = (call: unknown): call is WatchableCall =>
  typeof call === 'object' && call !== null && 'addStatusWatcher' in call && typeof call.addStatusWatcher === 'function'

/** Calls `onEnd` when a call of a gRPC channel has ended. Returns false if the call cannot report its end. */
export function watchGrpcCall(call: unknown, onEnd: () => void): boolean {
  if (!isWatchable(call)) return false
  call.addStatusWatcher(onEnd)
  return true
}

/**
 * Lets `change` see and replace the options of each request of an agent. The public methods get these options only
 * after the agent's own options have overwritten them.
 */
export function changeRequestOptions(agent: Agent, change: (options: RequestOptions) => RequestOptions): void {
  const internals = agent as unknown as { addRequest: (request: object, options: RequestOptions) => void }
  const { addRequest } = internals
  internals.addRequest = (request, options) => addRequest.call(agent, request, change(options))
}

/** Returns the server that has accepted a socket. An `SNICallback` gets the socket as `this`, and no server. */
export const serverOf = (socket: object): unknown => Reflect.get(socket, 'server')

/** Returns the HTTP/2 session that uses a socket. Node stores it under an undocumented key, and gRPC hides it. */
export const sessionOf = (socket: Socket): Http2Session | undefined =>
  Reflect.ownKeys(socket)
    .map((key) => Reflect.get(socket, key) as Partial<Http2Session> | null | undefined)
    .find((value): value is Http2Session => typeof value?.goaway === 'function')

/**
 * Calls `listener` with the session that a gRPC client opens on a socket. Call it just before gRPC gets the socket.
 *
 * gRPC removes all listeners when the server's settings arrive. Node's own listeners are put back, because without them
 * the session reports no ping.
 */
export function onGrpcSession(socket: Socket, listener: (session: Http2Session) => void): void {
  process.nextTick(() => {
    const session = sessionOf(socket)
    const nodeListeners = (session?.listeners('newListener') ?? []) as (() => void)[]
    session?.once('remoteSettings', () => {
      if (session.listenerCount('newListener') === 0) for (const each of nodeListeners) session.on('newListener', each)
      listener(session)
    })
  })
}

/** Returns the option `sessionIdContext` with which a server was created. */
export const sessionIdContextOf = (server: Server): unknown => Reflect.get(server, 'sessionIdContext')

/** Keeps the private key of a context out of logs. Deno stores it as text in the context, which each socket reaches. */
export function hideKeyOfContext<Context>(secureContext: Context): Context {
  const context = Object(memberOf(secureContext, 'context')) as object
  if (!Object.hasOwn(context, 'key')) return secureContext
  const key = memberOf(context, 'key')
  // Deno copies the context for each connection, so the key must stay enumerable. `inspect` calls no getter.
  Object.defineProperties(context, {
    key: { enumerable: true, get: () => key },
    toJSON: { configurable: true, value: () => ({}) },
  })
  return secureContext
}

/**
 * Keeps a server's private key out of logs. Node stores it as `server.key`, which each request and socket reaches. A
 * server of HTTP/2 also has it in a copy of its options. Both stay readable.
 */
export function hideKeyOf(server: object): void {
  hideKeyOfContext(memberOf(server, '_sharedCreds'))
  for (const holder of [server, memberOf(server, 'options')]) {
    if (!Object.hasOwn(Object(holder) as object, 'key')) continue
    // `%o` prints properties that are not enumerable too, but it calls no getter.
    let key = memberOf(holder, 'key')
    Reflect.defineProperty(holder as object, 'key', {
      enumerable: false,
      get: () => key,
      set: (nextKey: unknown) => {
        key = nextKey
      },
    })
  }
}

/**
 * Calls `listener` with each certificate object that a socket returns. `getAuthContext` of a gRPC call returns such an
 * object, and no public member of a call gives access to the socket.
 */
export function onCertificateRead(socket: TLSSocket, listener: (certificate: object) => void): void {
  const read: (isDetailed?: boolean) => object | null = socket.getPeerCertificate.bind(socket)
  const getPeerCertificate = (isDetailed?: boolean): object | null => {
    const certificate = read(isDetailed)
    if (certificate !== null) listener(certificate)
    return certificate
  }
  Object.assign(socket, { getPeerCertificate })
}

/**
 * Returns the socket behind the proxy that `node:http2` shows in its place. The proxy binds each method to the socket.
 * Any other socket is returned as it is.
 */
export const socketBehind = (shown: unknown): unknown => (shown instanceof Socket ? shown.valueOf() : shown)

/** Reads a member by its name, or by the description of its symbol. */
function memberOf(holder: unknown, name: string): unknown {
  const object = Object(holder) as object
  const symbol = Object.getOwnPropertySymbols(object).find(({ description }) => description === name)
  return Reflect.get(object, symbol ?? name)
}

/** Returns the options that `tls.connect` or else `new TLSSocket` was called with, or an empty object. */
export const connectOptionsOf = (socket: TLSSocket): Readonly<Record<string, unknown>> =>
  Object(memberOf(socket, 'connect-options') ?? memberOf(socket, '_tlsOptions')) as Record<string, unknown>

/** Returns the socket that owns a native handle. Deno has its own name for that member. */
export const socketOfHandle = (handle: object): unknown =>
  memberOf(handle, 'owner_symbol') ?? memberOf(handle, 'ownerSymbol')

/** The chain of private members that leads from a TLS socket to the stream below it. Each runtime has its own. */
const STREAM_PATH =
  'bun' in process.versions
    ? ['kupgraded']
    : 'deno' in process.versions
      ? ['ssl', '_parent', 'kJSStreamOwner', 'stream']
      : ['_handle', '_parentWrap', 'stream']

/** Returns the stream that carries a TLS socket, if that stream is no `net.Socket`. */
export const underlyingStreamOf = (socket: Socket): unknown => STREAM_PATH.reduce<unknown>(memberOf, socket)

/** Returns the socket or the stream with which a server's TLS connection has arrived, before its handshake. */
export const plainSocketOf = (socket: Socket): Socket =>
  (underlyingStreamOf(socket) ?? memberOf(socket, '_parent') ?? socket) as Socket
