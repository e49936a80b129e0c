// The private and undocumented members of Node and `@grpc/grpc-js` that this package uses. SECURITY.md says what
// happens without each.

import type { Socket } from 'node:net'
import type { Server } from 'node:tls'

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

/** Returns the server that has accepted a socket. An `SNICallback` gets the socket as `this`, and no server. */
export const serverOf = (socket: object): unknown => Reflect.get(socket, 'server')

/** Returns the option `sessionIdContext` with which a server was created. */
export const sessionIdContextOf = (server: Server): unknown => Reflect.get(server, 'sessionIdContext')
