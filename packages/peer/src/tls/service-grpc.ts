import { createServer, type Server, type TLSSocket } from 'node:tls'
import { checkHasProperty } from '@leastwise/contract'
import type { HotTls } from '@leastwise/identity/node'
import type { Peer } from './service-connections.ts'
import type { Admission, Connection, GrpcCall, ServiceTls } from './service-types.ts'

export interface GrpcService extends Pick<ServiceTls, 'serveGrpc'> {
  readonly peerOf: (call: GrpcCall) => Peer | null
}

/** Serves gRPC on connections that `tls` has secured and admitted. */
export function createGrpcService(
  tls: Pick<ServiceTls, 'serverOptions'> & {
    readonly serve: (server: Server, options: Admission) => HotTls
    readonly peerOf: (connection: Connection) => Peer | null
  },
): GrpcService {
  /**
   * The open connections, by the fingerprint of the peer's certificate. A gRPC handler can identify its connection only
   * by that certificate.
   */
  const connections = new Map<string, Set<TLSSocket>>()
  const remember = (socket: TLSSocket): void => {
    const shown = (socket.getPeerCertificate() as { fingerprint256?: string }).fingerprint256
    if (shown === undefined) return
    const same = connections.get(shown) ?? new Set()
    connections.set(shown, same.add(socket))
    socket.once('close', () => {
      same.delete(socket)
      if (same.size === 0) connections.delete(shown)
    })
  }
  return {
    peerOf: (call) => {
      const [socket] = connections.get(call.getAuthContext().sslPeerCertificate?.fingerprint256 ?? '') ?? []
      return socket === undefined ? null : tls.peerOf(socket)
    },
    serveGrpc: (grpc, service, options) => {
      checkHasProperty('tls.serveGrpc', 'the module @grpc/grpc-js itself', grpc, 'ServerCredentials')
      checkHasProperty('tls.serveGrpc', 'a server of gRPC', service, 'createConnectionInjector')
      const finishers = new Set<() => void>()
      const server: Server = createServer(tls.serverOptions(['h2']), (socket) => {
        if (socket.destroyed) return
        remember(socket)
        // The gRPC credentials are "insecure" because the socket already has TLS. Each connection gets its own gRPC
        // connection injector, because an injector cannot drain only one of its connections.
        const injector = service.createConnectionInjector(grpc.ServerCredentials.createInsecure() as never)
        const finish = (): void => {
          if (finishers.delete(finish)) injector.destroy()
        }
        finishers.add(finish)
        injector.injectConnection(socket)
        hot.finishWith(socket.once('close', finish), finish)
      })
      const hot = tls.serve(server, options)
      const close = server.close.bind(server)
      // `close` also drains the connections. gRPC clients keep their connections open, so `close` would otherwise wait
      // for them.
      server.close = (closed) => {
        for (const finish of finishers) finish()
        return close(closed)
      }
      return server
    },
  }
}
