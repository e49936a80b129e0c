// The server's side of an identity. It builds `identity.serveGrpc`. It also finds the TLS connection behind a request
// or a gRPC call, because only its certificate says who has called.

import { Http2ServerRequest } from 'node:http2'
import { TLSSocket, type TlsOptions } from 'node:tls'
import { IdentityError } from '../../../errors.ts'
import { createGrpcServer, type GrpcCall, socketOfGrpcCall } from '../../tls/grpc-server.ts'
import type { HotTls } from '../../tls/hot-tls-types.ts'
import { socketBehind } from '../../tls/private-fields.ts'
import type { Identity } from './identity-types.ts'

/** @param serverOptions - Returns options with which a server follows `hot` by itself. */
export const serveGrpcWith =
  (hot: HotTls, serverOptions: () => TlsOptions, checkOpen: () => void): Identity['serveGrpc'] =>
  (grpc, service, ...rest: readonly unknown[]) => {
    checkOpen()
    // The manager's packages have a `serveGrpc` that takes `{ admit }` here. Ignoring it would admit every caller.
    if (rest[0] !== undefined)
      throw new TypeError('identity.serveGrpc takes no options; call identity.peerOf in each handler')
    return createGrpcServer('identity.serveGrpc', grpc, service, { options: serverOptions(), serve: () => hot })
  }

const isGrpcCall = (request: object): request is GrpcCall =>
  typeof Reflect.get(request, 'getAuthContext') === 'function'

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
  // A request of HTTP/2 shows only a proxy of its socket.
  const socket = socketBehind(request instanceof TLSSocket ? request : Reflect.get(request, 'socket'))
  if (socket instanceof TLSSocket) return socket
  if (request instanceof Http2ServerRequest && request.stream.destroyed)
    throw new IdentityError('PEER_DISCONNECTED', 'the stream of the request is closed; drop the request')
  throw new TypeError('identity.peerOf: give a request of a node:https or node:http2 server, or a gRPC call')
}
