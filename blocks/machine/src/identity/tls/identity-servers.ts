// The server's side of an identity. It builds `identity.serverOptions` and `identity.serveGrpc`. It also finds the TLS
// connection behind a request or a gRPC call, because only its certificate says who has called.

import { Http2ServerRequest } from 'node:http2'
import { TLSSocket, type TlsOptions } from 'node:tls'
import { BOOLEAN, checkNoSurplusArgument, optional, type Rules, readOptions } from '@leastwise/base'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { socketBehind } from '@leastwise/mtls/tls/connections/private-fields.ts'
import type { HotTls } from '@leastwise/mtls/tls/renewal/hot-tls-types.ts'
import { createGrpcServer, type GrpcCall, socketOfGrpcCall } from '@leastwise/mtls/tls/servers/grpc-server.ts'
import type { Identity, OwnServerOptions } from '../identity-types.ts'
import type { FollowingServerOptions } from './following-server-options.ts'

const OWN_SERVER_RULES: Rules<OwnServerOptions> = { anonymous: optional(BOOLEAN) }

interface ServerParts {
  readonly hot: HotTls
  readonly servers: FollowingServerOptions
  /** Whether the identity was opened with `ca`. Its role does not count, so that a promotion opens no server. */
  readonly hasCa: boolean
  readonly checkOpen: () => void
}

export function createIdentityServers(parts: ServerParts): Pick<Identity, 'serveGrpc' | 'serverOptions'> {
  const { hot, servers, hasCa, checkOpen } = parts
  const tlsOptionsFor = (call: string, options: OwnServerOptions, surplus: readonly unknown[]): TlsOptions => {
    checkOpen()
    checkNoSurplusArgument(call, surplus)
    // A server with the CA must take unauthenticated clients, because a joining machine has no certificate.
    const { anonymous = hasCa } = readOptions(call, options, OWN_SERVER_RULES)
    return servers.create(anonymous)
  }
  return {
    serverOptions: (options = {}, ...surplus: readonly unknown[]) =>
      tlsOptionsFor('identity.serverOptions', options, surplus),
    serveGrpc: (grpc, service, options = {}, ...surplus: readonly unknown[]) => {
      const call = 'identity.serveGrpc'
      return createGrpcServer(call, grpc, service, { options: tlsOptionsFor(call, options, surplus), serve: () => hot })
    },
  }
}

const isGrpcCall = (request: object): request is GrpcCall =>
  typeof Reflect.get(request, 'getAuthContext') === 'function'

/** Returns the connection of a request of `node:https` or `node:http2`, and null for any other value. */
export function socketOfRequest(givenRequest: unknown): TLSSocket | null {
  const request = Object(givenRequest) as object
  // A request of HTTP/2 shows only a proxy of its socket.
  const socket = socketBehind(request instanceof TLSSocket ? request : Reflect.get(request, 'socket'))
  if (socket instanceof TLSSocket) return socket
  if (request instanceof Http2ServerRequest && request.stream.destroyed)
    throw new IdentityError('PEER_DISCONNECTED', 'the stream of the request is closed; drop the request')
  return null
}

/** Returns the connection of a request of `node:https` or `node:http2`, or of a gRPC call. */
export function socketOf(givenRequest: unknown): TLSSocket {
  const request = Object(givenRequest) as object
  if (isGrpcCall(request)) {
    const socket = socketOfGrpcCall(request)
    if (socket !== null) return socket
    throw new IdentityError(
      'PEER_UNKNOWN',
      'the call has no client certificate; it must be open, and come through identity.serveGrpc',
    )
  }
  const socket = socketOfRequest(request)
  if (socket !== null) return socket
  throw new TypeError('identity.peerOf: give a request of a node:https or node:http2 server, or a gRPC call')
}
