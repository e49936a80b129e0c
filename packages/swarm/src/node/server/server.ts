import type {
  Http2SecureServer,
  IncomingHttpHeaders,
  SecureServerOptions,
  ServerHttp2Session,
  ServerHttp2Stream,
} from 'node:http2'
import type { Socket } from 'node:net'
import type { Server, TLSSocket } from 'node:tls'
import type { PeerIdentity } from '@leastwise/identity'
import { dangerouslyExposeManagerToTheInternet, isExposedConnection, systemClock } from '@leastwise/identity/node'
import { callOf } from '../http2/call-stream.ts'
import { ServedConnection } from '../http2/connection.ts'
import { keptAlive } from '../keep-alive.ts'
import { DEFAULT_SERVER_LIMITS, type ServerLimits } from '../limits.ts'
import { acceptWithoutAlpn } from './alpn.ts'
import { createGuests, type Guest } from './guests.ts'
import { createHandshakes, limitHandshakes } from './handshakes.ts'
import type { ServedSession, SwarmServerOptions } from './server-options.ts'

/** The node protocol on a host's server. */
export interface SwarmServer {
  /**
   * Settings that the server needs; spread them into `tls.createServer` or `http2.createSecureServer` beside key, certificate and `ca`.
   * Callers without a certificate get through the handshake because that is how a node asks for its first one.
   */
  readonly serverOptions: SecureServerOptions
  /**
   * Serves on a host's server; one server can be attached to once. On one of `node:tls` a connected node takes less memory and processor time than on one of `node:http2`.
   */
  readonly attach: (server: Server | Http2SecureServer) => void
  /**
   * Asks the authorizer about every open connection again and cuts those that no longer may; their streams end at once.
   * Call it whenever membership changes.
   *
   * @returns The peers that were cut.
   */
  readonly recheck: () => readonly PeerIdentity[]
  /** The open connections. */
  readonly sessions: () => readonly ServedSession[]
  /** Stops listening, lets open calls end for `graceMs` milliseconds, then cuts what is left. */
  readonly close: (options: { readonly graceMs: number }) => Promise<void>
}

/** What a peer may send of a request before anybody reads it: for one that is not known yet, a certificate request. */
const STRANGERS_WINDOW_BYTES = 16_384
const MEMBERS_WINDOW_BYTES = 65_535

const isHttp2 = (server: Server): server is Http2SecureServer => 'updateSettings' in server

/**
 * Mounts the node protocol into a host's own TLS server.
 *
 * `attach` also takes a server of `node:http2`, which needs more memory and processor time for each node.
 *
 * Stock Docker engines need certificates of at least an hour. They renew shorter ones without pause.
 *
 * A manager implements `SwarmManager` with plain values, and mounts it:
 *
 * ```ts
 * const authorize = allOf(inCluster(clusterId), member(() => state)) // leastwise/identity
 * const authorizeRenewal = allOf(inCluster(clusterId), mayRenew(() => state))
 * const sessions = createSessionRegistry({ random: systemRandom })
 * const swarm = createSwarmServer({
 *   routes: createSwarmRoutes(manager, { clock: systemClock, sessions, authorize, authorizeRenewal }),
 *   identify: (socket) => peerOf(socket, { roots, clusterId, now: Date.now() }),
 *   authorize,
 * })
 * const server = createServer({ ...hot.serverOptions(), ...swarm.serverOptions }) // node:tls
 * hot.serve(server)
 * swarm.attach(server)
 * server.listen(4242)
 * swarm.recheck() // whenever the membership changes: cuts connections that fail
 * ```
 */
export function createSwarmServer(options: SwarmServerOptions): SwarmServer {
  const limits: ServerLimits = { ...DEFAULT_SERVER_LIMITS, ...options.limits }
  const servers = new Set<Server>()
  const guests = createGuests(options, limits)
  const inItsTurn = createHandshakes({ greetingMs: limits.handshakeTimeoutMs })

  const serveSession = (session: ServerHttp2Session, guest: Guest): void => {
    const { member } = guest
    if (member !== null) session.settings({ initialWindowSize: MEMBERS_WINDOW_BYTES })
    guests.enter(session, guest)
    session.once('close', () => {
      guests.leave(session, guest)
    })
    session.setTimeout(limits.firstCallTimeoutMs, () => {
      session.destroy()
    })
    // A node's connection may be quiet for long; one without identity has nothing to be quiet about.
    session.once('stream', () => {
      session.setTimeout(member !== null ? 0 : limits.anonymousIdleMs)
    })
    session.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
      // Whoever resets a call says so by its end.
      stream.on('error', () => undefined)
      guests.receive(session, guest, callOf(stream), headers)
    })
  }

  const serveSocket = (socket: TLSSocket, guest: Guest): void => {
    // Each renegotiation would cost a handshake. `node:http2` refuses them, too.
    socket.disableRenegotiation()
    const destroy = (): void => {
      connection.destroy()
    }
    // Not the timer of the socket, which begins anew with whatever the peer sends.
    let late: NodeJS.Timeout | null = setTimeout(destroy, limits.firstCallTimeoutMs)
    const stopTimer = (): void => {
      if (late !== null) clearTimeout(late)
      late = null
    }
    const connection = new ServedConnection(socket, {
      maxStreams: limits.maxStreamsPerConnection,
      maxHeaderBytes: limits.maxHeaderBytes,
      roomBytes: guest.member === null ? STRANGERS_WINDOW_BYTES : MEMBERS_WINDOW_BYTES,
      now: systemClock.now,
      onCall: (call, headers) => {
        stopTimer()
        if (guest.member === null) late = setTimeout(destroy, limits.anonymousIdleMs)
        guests.receive(connection, guest, call, headers)
      },
      onProgress: () => {
        late?.refresh()
      },
      onEnd: () => {
        stopTimer()
        guests.leave(connection, guest)
      },
    })
    guests.enter(connection, guest)
  }

  const serverOptions: SecureServerOptions = {
    allowHTTP1: false,
    ALPNProtocols: ['h2'],
    requestCert: true,
    rejectUnauthorized: false,
    handshakeTimeout: limits.handshakeTimeoutMs,
    maxSessionMemory: 64,
    settings: {
      initialWindowSize: STRANGERS_WINDOW_BYTES,
      maxConcurrentStreams: limits.maxStreamsPerConnection,
      maxHeaderListSize: limits.maxHeaderBytes,
    },
  }

  const serveTls = (server: Server): void => {
    // Also for a client that has negotiated no protocol: a stock engine does so from its first renewal on.
    server.on('secureConnection', (socket) => {
      const guest = guests.identify(socket)
      if (guest !== null) serveSocket(socket, guest)
    })
  }

  const serveHttp2 = (server: Http2SecureServer): void => {
    acceptWithoutAlpn(server)
    server.on('sessionError', () => undefined)
    // The session shows its socket only through a guard; the real one passes by here, in the same turn.
    let arriving: TLSSocket | null = null
    server.prependListener('secureConnection', (socket: TLSSocket) => {
      arriving = socket
    })
    server.on('session', (session: ServerHttp2Session) => {
      // A broken connection says so here; without a listener it would end the process.
      session.on('error', () => undefined)
      const guest = arriving === null ? null : guests.identify(arriving)
      arriving = null
      if (guest === null) session.destroy()
      else serveSession(session, guest)
    })
  }

  return {
    serverOptions,
    attach: (server) => {
      if (servers.has(server)) throw new TypeError('this server is attached already, attach each server once')
      // The server's own listener is the first, and begins the handshake. Those of the host hear of every connection, as without us.
      const [begin] = server.listeners('connection') as ((socket: Socket) => void)[]
      if (begin === undefined) throw new TypeError('expected a server that serves TLS')
      servers.add(server)
      server.removeListener('connection', begin)
      server.on('connection', (socket: Socket) => {
        const isExposed =
          options[dangerouslyExposeManagerToTheInternet] !== true && isExposedConnection(socket.localAddress)
        if (isExposed || !guests.take(socket)) socket.destroy()
        else
          inItsTurn(keptAlive(socket).setNoDelay(), () => {
            begin.call(server, socket)
          })
      })
      limitHandshakes(server, limits.handshakeTimeoutMs)
      if (isHttp2(server)) serveHttp2(server)
      else serveTls(server)
    },
    recheck: guests.recheck,
    sessions: guests.sessions,
    close: async ({ graceMs }) => {
      const closing = [...servers].map(async (server) => {
        await new Promise<void>((resolve) => {
          server.close(() => {
            resolve()
          })
        })
      })
      for (const session of guests.connections()) session.close()
      const closed = new AbortController()
      const cutting = systemClock.sleep(graceMs, { signal: closed.signal }).then(
        () => {
          for (const socket of guests.sockets()) socket.destroy()
        },
        () => undefined,
      )
      await Promise.all(closing)
      closed.abort()
      await cutting
    },
  }
}
