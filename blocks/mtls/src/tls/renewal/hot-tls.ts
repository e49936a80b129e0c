// Puts a renewed certificate to use without a restart. After `update`, each new connection of the attached servers and
// clients shows the new certificate. Older connections are tracked, so that they can finish their requests and close.
//
// A generation is the time between two updates, and is named by the number of updates so far. Each connection is
// tracked with the generation of its handshake. To drain a connection is to close it after its requests.

import type { Duplex } from 'node:stream'
import { connect, Server, type TLSSocket } from 'node:tls'
import { BOOLEAN, FUNCTION, limit, OBJECT, optional, type Rules, readOptions } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { atTime } from '@leastwise/identity/duration.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { attendServer } from '../connections/attend-server.ts'
import { cutConnection } from '../connections/cut-connection.ts'
import { endWithCertificate } from '../connections/end-with-certificate.ts'
import { hideKeyOf } from '../connections/private-fields.ts'
import { refusalBy } from '../connections/refusal.ts'
import { secureWithin } from '../connections/secure-within.ts'
import { ALPN_PROTOCOLS, SERVER_NAME, TIME_LIMIT } from '../connections/tls-rules.ts'
import { poolFor } from '../options/pool-key.ts'
import { allChecks } from '../options/server-checks.ts'
import { contextSettingsOf, DIAL_SETTINGS, withSettings } from '../options/stock-settings.ts'
import { clientChecks, patientConnect, serverChecks, type TlsIdentity } from '../options/tls-options.ts'
import { readManagerTrust } from '../peers/manager-check.ts'
import { peerCertificateOf } from '../peers/peer-certificate.ts'
import { createLiveConnections, type LiveConnections } from './drain-old-connections.ts'
import type { DialOptions, HotTlsOptions, OwnedHotTls, SwappablePool, SwappableServer } from './hot-tls-types.ts'
import { type Leaf, type PresentedIdentity, presentIdentity, withRoot } from './presented-identity.ts'

export const HANDSHAKE_TIMEOUT_MS = 10_000

const HOT_TLS_RULES: Rules<HotTlsOptions> = {
  admit: limit(FUNCTION),
  managers: limit(OBJECT),
  handshakeTimeoutMs: optional(TIME_LIMIT),
  drains: optional(BOOLEAN),
}

type OwnDialOptions = Pick<DialOptions, 'handshakeTimeoutMs' | 'protocols' | 'servername'>

const DIAL_RULES: Rules<OwnDialOptions> = {
  servername: SERVER_NAME,
  protocols: optional(ALPN_PROTOCOLS),
  handshakeTimeoutMs: optional(TIME_LIMIT),
}

/** The options that `dial` passes on to `tls.connect`, which checks them. */
const CONNECT_OPTIONS = [...DIAL_SETTINGS, 'host', 'port', 'socket', 'allowHalfOpen', 'onread', 'requestOCSP', 'signal']

/** What the servers and clients of one `hotTls` share. */
interface SharedTls extends Required<Pick<HotTlsOptions, 'admit' | 'drains'>> {
  /** The certificate and roots for new connections. */
  readonly presented: PresentedIdentity
  readonly connections: LiveConnections
}

/**
 * Creates a {@link HotTls}, which lets servers and clients switch to a new certificate without a restart.
 *
 * A client loses no request when its identity changes. Its idle connections close at once, and busy ones after their
 * requests. Each connection is also drained 10 minutes before the peer's certificate expires.
 *
 * - **Timeouts.** Only TCP detects a peer that has vanished, so give each request a timeout.
 * - **Draining.** A server keeps its connections until you call `drain`. With `drains: true`, it drains them at each
 *   new certificate.
 * - **Managers.** A client validates the whole chain of a manager. Pass `managers: { evictions }` to refuse evicted
 *   managers too.
 * - **Resetting streams.** HTTP/2 code that resets a stream from an event handler needs `resetsApart(stream)`, or the
 *   process can hang.
 *
 * @throws {@link IdentityError} `PRIVATE_KEY_MALFORMED`, or `TLS_IDENTITY_INVALID` if TLS refuses the identity or the
 *   chain is for another key.
 */
export function hotTls(identity: TlsIdentity, options: HotTlsOptions = {}): OwnedHotTls {
  const settings = readOptions('hotTls', options, HOT_TLS_RULES)
  const { admit = () => undefined, managers = {}, drains = false } = settings
  const trust = readManagerTrust('hotTls: managers', managers)
  const presented = presentIdentity(identity, trust)
  const servers = new Set<SwappableServer>()
  const pools = new Set<SwappablePool>()
  const connections = createLiveConnections()
  const dialledSockets = new WeakSet<Duplex>()
  const shared: SharedTls = { admit, drains, presented, connections }

  const hot: OwnedHotTls = {
    get identity() {
      return presented.identity
    },
    get generation() {
      return presented.generation
    },
    serverOptions: (protocols) => ({ ...presented.context, ...serverChecks(protocols) }),
    clientOptions: (servername, protocols) => ({
      ...presented.context,
      ...clientChecks(servername, protocols),
      ...poolFor(trust),
      checkServerIdentity: presented.check,
    }),
    dial: (dialOptions) => {
      const checkedOptions = readOptions<OwnDialOptions>('hot.dial', dialOptions, DIAL_RULES, CONNECT_OPTIONS)
      const {
        handshakeTimeoutMs = settings.handshakeTimeoutMs,
        servername = 'swarm-manager',
        ...target
      } = checkedOptions
      const socket = connectToServer(shared, { ...target, servername })
      // The connection is tracked before its handshake, because its identity is already fixed.
      connections.add(withListenerRoom(socket), presented.generation)
      dialledSockets.add(socket)
      return secureWithin(handshakeTimeoutMs ?? HANDSHAKE_TIMEOUT_MS, socket)
    },
    serve: (server) => {
      if (settings.admit !== undefined && !(server instanceof Server))
        throw new TypeError('server must be one of node:tls, node:https or node:http2 when connections are admitted')
      // The server may have been made from options that are older than the last update.
      presentOn(server, presented)
      servers.add(server)
      const detachServer = server instanceof Server ? watchClients(shared, server) : () => undefined
      return () => {
        servers.delete(server)
        detachServer()
      }
    },
    follow: (pool) => {
      pools.add(pool)
      return () => {
        pools.delete(pool)
      }
    },
    finishWith: connections.finishWith,
    finish: connections.finish,
    isCurrent: (connection) => connections.generationOf(connection) === presented.generation,
    connections: () => ({ open: connections.size, former: connections.below(presented.generation).length }),
    update: (nextIdentity) => {
      presented.update(nextIdentity)
      for (const server of servers) presentOn(server, presented)
      for (const pool of [...pools]) pool.swap()
      // `leafSince` is the first generation with the current certificate, so a change of only the roots drains nothing.
      if (drains) connections.finishBelow(presented.leafSince)
    },
    drain: async (drainOptions) => await connections.drainBelow(presented.generation, drainOptions),
    cut: (reason, socket) => {
      const connectionsToCut = socket === undefined ? connections.below(Infinity) : [socket]
      for (const connection of connectionsToCut) cutWithReason(connection, reason, dialledSockets.has(connection))
    },
  }
  // A logger of JSON would read the getter `identity`, which has the private key.
  return Object.defineProperty(hot, 'toJSON', { value: () => ({ generation: presented.generation }) })
}

/** Gives a server the current certificate and roots. It keeps its own settings, such as `minVersion`. */
function presentOn(server: SwappableServer, { context }: PresentedIdentity): void {
  // `withRoot` may append the root to the chain, which saves OpenSSL a search in each handshake.
  server.setSecureContext(withSettings(withRoot(context), contextSettingsOf(server)))
  // Node stores the private key on the server, where a logger would find it.
  if (server instanceof Server) hideKeyOf(server)
}

/** Admits and tracks each client of a server. Returns a function that stops this. */
function watchClients(shared: SharedTls, server: Server): () => void {
  const { admit, presented, connections } = shared
  const arrived = (socket: TLSSocket): boolean => {
    const ownLeaf = presented.leafShownOn(withListenerRoom(socket))
    planEndAtExpiry(shared, socket, ownLeaf)
    const refusal = refusalBy(admit, socket, 'server') ?? refusalAfterOwnExpiry(shared, ownLeaf)
    if (refusal === undefined) connections.add(socket, generationOfHandshake(presented, ownLeaf))
    else socket.destroy()
    return refusal === undefined
  }
  return attendServer(server, { arrived, finishWith: connections.finishWith })
}

/** A handshake that began before the last update may have shown a former certificate as `ownLeaf`. */
function generationOfHandshake({ leaf, generation, leafSince }: PresentedIdentity, ownLeaf: Leaf): number {
  const showsCurrentLeaf = ownLeaf.fingerprint === leaf.fingerprint
  // `leafSince` is the first generation with the current certificate. The exact generation of a former one is unknown,
  // but any lower number marks the connection for draining.
  return showsCurrentLeaf ? generation : leafSince - 1
}

/** Connects with the current identity. The server must pass TLS, our check, the caller's check, and then `admit`. */
function connectToServer(
  shared: SharedTls,
  { servername, protocols, ...target }: Omit<DialOptions, 'handshakeTimeoutMs'>,
): TLSSocket {
  const { admit, presented } = shared
  const ownLeaf = presented.leaf
  const checkServer = allChecks(presented.check, target.checkServerIdentity)
  // `clientChecks` would overwrite the caller's value of this timeout with the default, so it is set again below.
  const { autoSelectFamilyAttemptTimeout } = { ...patientConnect, ...target }
  const socket: TLSSocket = connect({
    ...target,
    ...clientChecks(servername, protocols),
    ...{ autoSelectFamilyAttemptTimeout, secureContext: presented.contextFor(contextSettingsOf(target)) },
    // This is the last check of a handshake with a verified chain, and the last moment before other code gets the
    // connection. HTTP/2 fails on a socket that is already destroyed during `secureConnect`. No session is ever
    // resumed, so this check always runs.
    checkServerIdentity: (host, certificate): Error | undefined => {
      const refusal = checkServer(host, certificate)
      if (refusal !== undefined) return refusal
      // Node sets this only after the present callback, but `admit` already needs it.
      socket.authorized = true
      planEndAtExpiry(shared, socket, ownLeaf)
      return refusalBy(admit, socket, 'client') ?? refusalAfterOwnExpiry(shared, ownLeaf)
    },
  })
  return socket
}

/** Lets a new connection end when the peer's certificate expires. With `drains`, our own expiry ends it too. */
function planEndAtExpiry({ drains, connections }: SharedTls, socket: TLSSocket, ownLeaf: Leaf): void {
  // `getPeerX509Certificate` is not used, because it removes the rest of the chain for later callers, and leaks it.
  const peerExpiry = peerCertificateOf(socket)?.valid_to
  const plan = { latest: drains ? ownLeaf.notAfter : Infinity, finish: connections.finish }
  const peerNotAfter = peerExpiry === undefined ? Infinity : Date.parse(peerExpiry)
  if (peerExpiry !== undefined || drains) endWithCertificate(socket, peerNotAfter, systemClock.now, plan)
}

/** The timer of `planEndAtExpiry` would end such a connection only after its first request. */
function refusalAfterOwnExpiry({ drains }: SharedTls, { notAfter }: Leaf): Error | undefined {
  if (!drains || systemClock.now() <= notAfter) return undefined
  return new IdentityError(
    'IDENTITY_EXPIRED',
    `the certificate of this process expired at ${atTime(notAfter)}; wait for its renewal, or check the clock`,
  )
}

/** Whether the request of `node:https` on this connection has its whole response. Node has no public member for that. */
const hasWholeResponse = (connection: Duplex): boolean =>
  (connection as { _httpMessage?: { res?: { complete: boolean } | null } | null })._httpMessage?.res?.complete === true

/** Destroys a connection. A client's connection fails with `reason`, unless it uses HTTP/2 or has its response. */
function cutWithReason(connection: Duplex, reason: Error, isClient: boolean): void {
  // gRPC would report an error of the socket as `INTERNAL`, which clients do not retry.
  const isHttp2 = Reflect.get(connection, 'alpnProtocol') === 'h2'
  // After its response, a request may have no listener for errors any more.
  const getsReason = isClient && !isHttp2 && !hasWholeResponse(connection)
  // A socket that was handed to the application, as after an upgrade, may have no listener for errors.
  connection.on('error', () => undefined)
  if (getsReason) connection.destroy(reason)
  else cutConnection(connection)
}

/** The maximum number of listeners that this package adds for the end of one connection. */
const OWN_LISTENERS = 8

/** Raises the socket's listener limit, so that the application can add the usual number before Node warns of a leak. */
const withListenerRoom = (socket: TLSSocket): TLSSocket =>
  socket.getMaxListeners() === 0 ? socket : socket.setMaxListeners(socket.getMaxListeners() + OWN_LISTENERS)
