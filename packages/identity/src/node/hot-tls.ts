import { X509Certificate } from 'node:crypto'
import type { Duplex } from 'node:stream'
import {
  type ConnectionOptions,
  connect,
  createSecureContext,
  type SecureContext,
  type SecureContextOptions,
  Server,
  type TLSSocket,
  type TlsOptions,
} from 'node:tls'
import { systemClock } from '@leastwise/base/node'
import { attendServer } from './tls/attend-server.ts'
import { endWithCertificate } from './tls/end-with-certificate.ts'
import { createLiveConnections, type DrainOptions, type DrainReport } from './tls/live-connections.ts'
import { type ManagerTrust, managerCheck } from './tls/manager-check.ts'
import { refusalBy } from './tls/refusal.ts'
import { secureWithin } from './tls/secure-within.ts'
import { shownBy } from './tls/shown-by.ts'
import { contextSettingsOf, type DialSettings, withSettings } from './tls/stock-settings.ts'
import {
  type AlpnProtocol,
  clientChecks,
  type ManagerServerName,
  patientConnect,
  secureContextOptions,
  serverChecks,
  type TlsIdentity,
} from './tls-options.ts'

/** A server whose identity can change: of `node:tls`, `node:https` or `node:http2`. */
export interface SwappableServer {
  setSecureContext: (options: SecureContextOptions) => void
}

/** What a {@link HotTls} does besides holding an identity. */
export interface HotTlsOptions {
  /**
   * Called once for every connection, after its handshake and before any use. It should verify the peer with
   * {@link peerOf}, and register the connection in a {@link ConnectionRegistry}, so that an eviction finds it. The
   * connection is closed if it throws or returns a promise.
   *
   * @param side - On which side of the connection this process is.
   */
  readonly admit?: (socket: TLSSocket, side: 'server' | 'client') => void
  /** Whom clients believe to be a manager; see {@link ManagerTrust}. */
  readonly managers?: ManagerTrust
  /** How long a connection that is opened from here may take until it is secure, in milliseconds. Default is 10,000. */
  readonly handshakeTimeoutMs?: number
  /**
   * True drains without a call of {@link HotTls.drain}: a new certificate asks all connections of the former one to end,
   * and each connection is cut when our own certificate on it expires.
   */
  readonly drains?: boolean
}

// Table (TLS of libraries):
// - `node:tls` | `createServer(hot.serverOptions())`, `hot.serve(server)` | `hot.dial({ host, port })`
// - `node:https` | `createServer(hot.serverOptions(['http/1.1']))`, `hot.serve(server)` | `hotAgent(hot).agent`, for each request
// - `node:http2` | `createSecureServer(hot.serverOptions())`, `hot.serve(server)` | `hotHttp2(hot, url)`: `session()` for each request, or `request(…)`
// - `undici` | | `hotDispatcher(hot, (connect) => new Agent({ connect })).dispatcher`
// - `@grpc/grpc-js` | a server of `node:tls`, `serveGrpc(hot, server, () => grpcServer.createConnectionInjector(insecure))` | `new Client(target, any, {
//   channelOverride: hotGrpcChannel(hot, grpc, { target }) })`
// - connect-node | `createSecureServer(hot.serverOptions(), connectNodeAdapter(…))`, `hot.serve(server)` | `createGrpcTransport({ baseUrl, sessionManager:
//   hotHttp2(hot, baseUrl) })`
const HANDSHAKE_TIMEOUT_MS = 10_000
/** Servers give up a handshake after two minutes, unless they are told otherwise. */
const LONGEST_HANDSHAKE_MS = 600_000

/** Where {@link HotTls.dial} goes. */
export interface DialOptions extends DialSettings, Pick<ConnectionOptions, 'host' | 'port' | 'socket'> {
  /** Default is `swarm-manager`. */
  readonly servername?: ManagerServerName
  /** Default is HTTP/2 alone. */
  readonly protocols?: readonly AlpnProtocol[]
  /** Default is {@link HotTlsOptions.handshakeTimeoutMs}. */
  readonly handshakeTimeoutMs?: number
}

/** A pool of connections that changes over to a new identity. */
export interface SwappablePool {
  /** From now on new work goes over new connections; idle old ones end now, busy ones when they are done. */
  readonly swap: () => void
}

/**
 * One identity for all servers and clients of a process, which changes while connections live. None of them outlives the
 * certificate of its peer: each is asked to end some minutes before, and is cut when the certificate expires.
 */
export interface HotTls {
  readonly identity: TlsIdentity
  /** How often the identity was changed. */
  readonly generation: number
  /** Options for a new server; pass that server to {@link HotTls.serve}. */
  readonly serverOptions: (protocols?: readonly AlpnProtocol[]) => TlsOptions
  /** Options for one new connection, with the identity of this moment. Ask again for each, or let {@link HotTls.dial} do it. */
  readonly clientOptions: (servername?: ManagerServerName, protocols?: readonly AlpnProtocol[]) => ConnectionOptions
  /**
   * Opens a connection with the identity of this moment, to a manager as {@link clientContextOptions} has it. It is admitted when it is secure; one that
   * is not admitted ends with the error that was thrown.
   */
  readonly dial: (options: DialOptions) => TLSSocket
  /**
   * From now on `server` shows the current identity to new connections, and those are admitted and counted. Returns what ends that; call it
   * when the server closes. The server keeps its own settings, such as `minVersion` and `ciphers`.
   *
   * @throws TypeError if connections are to be admitted and this is no server of `node:tls`, whose connections can be seen.
   */
  readonly serve: (server: SwappableServer) => () => void
  /** From now on a pool of clients is told of each new identity. Returns what ends that. */
  readonly follow: (pool: SwappablePool) => () => void
  /** How a connection that was served or dialled here is asked to end when it is drained; for protocols that are not HTTP. */
  readonly finishWith: (socket: TLSSocket, finish: () => void) => void
  /** True for an open connection under the identity of this moment. */
  readonly isCurrent: (connection: Duplex) => boolean
  /** How many connections are open, or are being opened from here, and how many of them under former identities. */
  readonly connections: () => { readonly open: number; readonly former: number }
  /**
   * Changes the identity of every served server and of all clients to come; connections that live keep theirs. An identity that TLS
   * refuses changes nothing and throws `PRIVATE_KEY_MALFORMED` or `TLS_IDENTITY_INVALID`.
   */
  readonly update: (identity: TlsIdentity) => void
  /**
   * Ends the connections under former identities: each is asked to finish what it does, and is cut at the deadline.
   *
   * @returns When the last one is gone.
   * @throws The signal's reason.
   */
  readonly drain: (options: DrainOptions) => Promise<DrainReport>
}

/** A {@link HotTls} whose owner can also end single connections. */
export interface OwnedHotTls extends HotTls {
  /** Asks one connection to end after the requests that it carries. */
  readonly finish: (socket: TLSSocket) => void
  /** Cuts one connection, or else all that are open or being opened from here. Requests of HTTP/1.1 fail with `reason`. */
  readonly cut: (reason: Error, socket?: TLSSocket) => void
}

/**
 * Holds `identity` for servers and clients.
 *
 * A client that changes its identity loses no request. Its idle connections end at once, and busy ones after their
 * requests. A server keeps its connections until `drain` is called, or with the option `drains` until the next
 * certificate. Each connection also drains 10 minutes before the certificate of its peer expires.
 *
 * Only TCP notices a peer that has vanished, so give each request a timeout.
 *
 * - **Draining.** Servers keep their connections until you call `drain`, or pass `drains: true`.
 * - **Managers.** A client validates the whole chain of a manager. Pass `managers: { evictions }` to refuse evicted
 *   managers, too.
 * - **Resetting streams.** HTTP/2 code that resets a stream from an event handler needs `resetsApart(stream)`, or the
 *   process can hang.
 *
 * @throws {@link IdentityError} `PRIVATE_KEY_MALFORMED`, or `TLS_IDENTITY_INVALID` when TLS refuses the parts or the chain is for another key.
 */
export function hotTls(identity: TlsIdentity, options: HotTlsOptions = {}): OwnedHotTls {
  const { admit = () => undefined, managers, drains = false } = options
  let current = identity
  let context = secureContextOptions(identity)
  let check = managerCheck(identity, managers)
  // Making one takes as long as half a handshake, and it serves as many connections as come.
  let shared: SecureContext | null = null
  let generation = 0
  let changedAt = -Infinity
  let leaf = leafOf(new X509Certificate(identity.certificateChain))
  /** The first generation with this leaf. A change of the roots alone makes a generation, too. */
  let leafSince = 0
  const servers = new Set<SwappableServer>()
  const pools = new Set<SwappablePool>()
  const live = createLiveConnections()
  const dialled = new WeakSet<Duplex>()

  const refusalOf = (socket: TLSSocket, side: 'server' | 'client', own: Leaf): Error | undefined => {
    // `getPeerX509Certificate` is not used, because it removes the rest of the chain for later callers.
    const end = shownBy(socket)?.valid_to
    const plan = { latest: drains ? own.notAfter : Infinity, finish: live.finish }
    if (end !== undefined || drains)
      endWithCertificate(socket, end === undefined ? Infinity : Date.parse(end), systemClock.now, plan)
    return refusalBy(admit, socket, side)
  }
  // A handshake may have begun under the former identity: what was shown is what counts. To read it takes longer than all else here.
  const leafShownOn = (socket: TLSSocket): Leaf => {
    const shown = performance.now() - changedAt > LONGEST_HANDSHAKE_MS ? undefined : socket.getX509Certificate()
    return shown === undefined ? leaf : leafOf(shown)
  }
  const show = (server: SwappableServer): void => {
    server.setSecureContext(withSettings(context, contextSettingsOf(server)))
  }
  const contextFor = (settings: SecureContextOptions): SecureContext =>
    Object.keys(settings).length > 0
      ? createSecureContext(withSettings(context, settings))
      : (shared ??= createSecureContext(withSettings(context, {})))

  return {
    get identity() {
      return current
    },
    get generation() {
      return generation
    },
    serverOptions: (protocols) => ({ ...context, ...serverChecks(protocols) }),
    clientOptions: (servername, protocols) => ({
      ...context,
      ...clientChecks(servername, protocols),
      checkServerIdentity: check,
    }),
    dial: ({ servername, protocols, handshakeTimeoutMs = options.handshakeTimeoutMs, ...where }) => {
      const [isManager, own] = [check, leaf]
      const { autoSelectFamilyAttemptTimeout } = { ...patientConnect, ...where }
      const socket: TLSSocket = connect({
        ...where,
        ...clientChecks(servername, protocols),
        ...{ autoSelectFamilyAttemptTimeout, secureContext: contextFor(contextSettingsOf(where)) },
        // This is the last check of a handshake with a verified chain, and the last moment before other code gets the
        // connection. HTTP/2 fails on a socket that is already destroyed during `secureConnect`. No session is ever
        // resumed, so this check always runs.
        checkServerIdentity: (host, certificate): Error | undefined => {
          const mismatch = isManager(host, certificate) ?? where.checkServerIdentity?.(host, certificate)
          if (mismatch) return mismatch
          socket.authorized = true
          return refusalOf(socket, 'client', own)
        },
      })
      // From its beginning: its context is chosen, so that it comes under this identity whatever happens meanwhile.
      live.add(withRoom(socket), generation)
      dialled.add(socket)
      return secureWithin(handshakeTimeoutMs ?? HANDSHAKE_TIMEOUT_MS, socket)
    },
    serve: (server) => {
      if (options.admit !== undefined && !(server instanceof Server))
        throw new TypeError('server must be one of node:tls, node:https or node:http2 when connections are admitted')
      // The server may have been made from options that are older than the last update.
      show(server)
      servers.add(server)
      const arrived = (socket: TLSSocket): boolean => {
        const own = leafShownOn(withRoom(socket))
        const refusal = refusalOf(socket, 'server', own)
        if (refusal === undefined) live.add(socket, own.fingerprint === leaf.fingerprint ? generation : leafSince - 1)
        else socket.destroy()
        return refusal === undefined
      }
      const leave =
        server instanceof Server ? attendServer(server, { arrived, finishWith: live.finishWith }) : () => undefined
      return () => {
        servers.delete(server)
        leave()
      }
    },
    follow: (pool) => {
      pools.add(pool)
      return () => {
        pools.delete(pool)
      }
    },
    finishWith: live.finishWith,
    finish: live.finish,
    isCurrent: (connection) => live.generationOf(connection) === generation,
    connections: () => ({ open: live.size, former: live.below(generation).length }),
    update: (next) => {
      context = secureContextOptions(next)
      check = managerCheck(next, managers)
      current = next
      shared = null
      generation += 1
      const before = leaf
      leaf = leafOf(new X509Certificate(next.certificateChain))
      if (leaf.fingerprint !== before.fingerprint) leafSince = generation
      changedAt = performance.now()
      for (const server of servers) show(server)
      for (const pool of [...pools]) pool.swap()
      if (drains) live.finishBelow(leafSince)
    },
    drain: async (drainOptions) => await live.drainBelow(generation, drainOptions),
    cut: (reason, socket) => {
      for (const connection of socket === undefined ? live.below(Infinity) : [socket]) {
        // gRPC would report an error of the socket as `INTERNAL`, which clients do not retry.
        const isTold = dialled.has(connection) && Reflect.get(connection, 'alpnProtocol') !== 'h2'
        // A socket that was handed to the host, as after an upgrade, may have no listener for errors.
        connection.on('error', () => undefined).destroy(isTold ? reason : undefined)
      }
    },
  }
}

/** At most so many of our listeners wait for the end of one connection. */
const OWN_LISTENERS = 8

/** Leaves the host as many listeners as a stock socket has before Node warns of a leak. */
const withRoom = (socket: TLSSocket): TLSSocket =>
  socket.getMaxListeners() === 0 ? socket : socket.setMaxListeners(socket.getMaxListeners() + OWN_LISTENERS)

/** A certificate of our own. */
interface Leaf {
  readonly fingerprint: string
  /** Epoch milliseconds. */
  readonly notAfter: number
}

const leafOf = ({ fingerprint256, validTo }: X509Certificate): Leaf => ({
  fingerprint: fingerprint256,
  notAfter: Date.parse(validTo),
})
