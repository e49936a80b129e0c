// Lets a server that the application has created from `identity.serverOptions()` follow each renewal. Node offers no
// way from the options to the server, so this file recognizes the server when it begins to listen.
//
// `hot` holds the current certificate and roots. `hot.serve` gives each later certificate to a server.

import { randomBytes } from 'node:crypto'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { createSecureContext, Server, type TLSSocket, type TlsOptions } from 'node:tls'
import { hideKeyOfContext, serverOf, sessionIdContextOf } from '@leastwise/mtls/tls/connections/private-fields.ts'
import type { HotTls } from '@leastwise/mtls/tls/renewal/hot-tls-types.ts'

/**
 * Creates TLS options for servers that automatically use each new certificate of a {@link HotTls}, without a call of
 * `serve`.
 */
export interface FollowingServerOptions extends Disposable {
  /** @param anonymous - Whether the server takes clients that are no members. */
  readonly create: (anonymous: boolean) => TlsOptions
  /** Whether a connection has arrived at a server that takes only members. */
  readonly isForMembers: (socket: TLSSocket) => boolean
}

const LISTEN_CHANNEL = 'tracing:net.server.listen:asyncStart'
const HIDES_SERVERS = 'bun' in process.versions || 'deno' in process.versions

/**
 * Creates server options with which a server uses each new certificate of `hot`.
 *
 * A server copies its certificate from the options once. To change the certificate later, the server object is needed.
 * So the options carry a random marker, by which the server is recognized when it begins to listen. A server that never
 * listens, because it gets its connections from another server, is recognized in its first handshake with a server
 * name.
 */
export function followingServerOptions(hot: HotTls): FollowingServerOptions {
  // These are the markers. Sessions are never resumed, so the setting has no other effect.
  const anonymousMarker = randomBytes(16).toString('hex')
  const membersMarker = randomBytes(16).toString('hex')
  const adoptedServers = new WeakSet<Server>()
  // `setSecureContext` of the application can erase a marker, so the kind of each server is noted here.
  const serversForMembers = new WeakSet<Server>()
  /** Passes a server with a marker to `hot.serve`. Returns false for any other server, or if it is served already. */
  const adopt = (server: unknown): boolean => {
    if (!(server instanceof Server) || adoptedServers.has(server)) return false
    const marker = sessionIdContextOf(server)
    if (marker !== anonymousMarker && marker !== membersMarker) return false
    if (marker === membersMarker) serversForMembers.add(server)
    adoptedServers.add(server)
    const detachServer = hot.serve(server)
    server.once('close', () => {
      adoptedServers.delete(server)
      detachServer()
    })
    return true
  }
  const onListen = (message: unknown): void => void adopt((message as { readonly server?: unknown }).server)
  subscribe(LISTEN_CHANNEL, onListen)
  return {
    create: (anonymous) => ({
      ...hot.serverOptions(['http/1.1']),
      // TLS itself refuses an unauthenticated client, also at a server that is never recognized.
      rejectUnauthorized: !anonymous,
      sessionIdContext: anonymous ? anonymousMarker : membersMarker,
      SNICallback(this: object | undefined, _name, done) {
        const server = serverOf(this ?? {})
        // Bun and Deno may hide the server or its marker, so that the server is never adopted. Each handshake then gets
        // the present certificate from here.
        const isHidden = !(server instanceof Server) || sessionIdContextOf(server) === undefined
        const wasJustAdopted = adopt(server)
        // A server that was adopted only now has begun this handshake with the certificate of its options.
        const needsCurrentCertificate = wasJustAdopted || (isHidden && HIDES_SERVERS)
        done(null, needsCurrentCertificate ? hideKeyOfContext(createSecureContext(hot.serverOptions())) : undefined)
      },
    }),
    isForMembers: (socket) => serversForMembers.has(serverOf(socket) as Server),
    [Symbol.dispose]: () => void unsubscribe(LISTEN_CHANNEL, onListen),
  }
}
