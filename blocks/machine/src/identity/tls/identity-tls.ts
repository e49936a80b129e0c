// Decides which peers an identity talks to. A client checks its server in the handshake, and a server checks its client
// for each request, in `peerOf`. A gate does both: it refuses an evicted node, and closes that node's open connections.
// Without a current list of evictions, the identity refuses all peers except the managers that it calls. A server that
// takes only members also checks each client in the handshake, so that a route without `peerOf` serves no other.
//
// `hot` holds the current certificate. It calls `admit` after each handshake, and drains the old connections after a
// renewal.

import type { Agent } from 'node:https'
import type { TLSSocket } from 'node:tls'
import { checkNoSurplusArgument, readField, runAll } from '@leastwise/base'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { roleName } from '@leastwise/identity/certificate/names/node-identity.ts'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import { atTime } from '@leastwise/identity/duration.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { checkPeerLimits, type PeerLimits } from '@leastwise/identity/verifying/peer-limits.ts'
import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import { evictionHitting } from '@leastwise/membership/eviction/eviction-set.ts'
import { refuseOtherAgents } from '@leastwise/mtls/http/replaced-agents.ts'
import { hotAgent } from '@leastwise/mtls/tls/clients/hot-agent.ts'
import { followCertificate } from '@leastwise/mtls/tls/drivers/login-options.ts'
import {
  createGate,
  type GateEvictions,
  type GateRules,
  type PeerGate,
} from '@leastwise/mtls/tls/peers/eviction-gate.ts'
import { certificateOf } from '@leastwise/mtls/tls/peers/peer-of.ts'
import { hotTls } from '@leastwise/mtls/tls/renewal/hot-tls.ts'
import type { Credentials } from '@leastwise/protocol/credentials.ts'
import type { Block } from '@leastwise/storage/block/open-block.ts'
import { createClientCache } from '../clients/client-cache.ts'
import { type ClientDialer, createIdentityClients, type ZoneClients } from '../clients/identity-clients.ts'
import { checksFor, poolKeyOf, readWantedServer } from '../clients/wanted-server.ts'
import type { CheckNotLost } from '../evictions/seen-evictions.ts'
import type { OpenIdentity } from '../identity-types.ts'
import { followingServerOptions } from './following-server-options.ts'
import { createIdentityServers, socketOf } from './identity-servers.ts'
import { type Connect, dialThrough } from './own-connection.ts'
import { reportRefusals } from './report-refusals.ts'
import { readWantedPeer } from './wanted-peer.ts'

/** The TLS options and peer checks of an {@link OpenIdentity}, for its servers and clients. */
export interface IdentityTls
  extends Pick<OpenIdentity, 'clientOptions' | 'peerOf' | 'serverOptions' | 'tls'>,
    Disposable {
  /** New connections use these credentials from now on. Peers that lead to none of their roots are cut. */
  readonly update: (newCredentials: Credentials) => void
  /** Whether a connection with earlier credentials is open. */
  readonly hasFormerConnections: () => boolean
  /** Rises when a manager that was called is evicted or demoted. Its answers may be forged, and are fetched again. */
  readonly countEvictedServers: () => number
  readonly dialer: ClientDialer
  readonly grpcAndFetch: ZoneClients & Pick<OpenIdentity, 'serveGrpc'>
}

/**
 * A node whose own certificate has expired may have missed an eviction or a rotation, so it admits no peer. As a client,
 * it also gets a clear error in this way. This reads the system's clock, as TLS does.
 */
function checkNotExpired(credentials: Credentials): void {
  if (Date.now() > credentials.notAfter)
    throw new IdentityError(
      'IDENTITY_EXPIRED',
      `the certificate expired at ${atTime(credentials.notAfter)}; wait for its renewal, check the clock, or open the identity with a new join token`,
    )
}

function checkListIsCurrent(evictions: GateEvictions, now: number): void {
  if (now > evictions.view.validUntil)
    throw new IdentityError(
      'EVICTIONS_STALE',
      'this machine has no current list of evicted nodes; check its server or store, or with your own transport, pass the result of ca.evictions() to updateEvictions',
    )
}

interface Gates {
  /** Checks the managers that this identity calls. */
  readonly managerGate: PeerGate
  /** Checks all other servers, and each client. */
  readonly memberGate: PeerGate
  /** Checks each new connection of a server that takes only members. */
  readonly connectionGate: PeerGate
}

/** `checkNotLost` refuses a node whose eviction this server has seen, but its CA has lost in a restore. */
function createGates(trust: Omit<GateRules, 'whenStale'>, checkNotLost: CheckNotLost): Gates {
  const { evictions, now } = trust
  // With `pass`, a gate itself accepts an expired list of evictions, so the `authorize` of each gate decides. A gate
  // also calls `authorize` whenever it rechecks its open connections.
  const rules = { ...trust, whenStale: 'pass' } as const
  const authorize = (peer: PeerIdentity): void => {
    checkNotLost(peer)
    checkListIsCurrent(evictions, now())
  }
  // With `demotes`, a certificate that a change of role has revoked counts as a worker's, so that its node can renew.
  const memberGate = createGate({ ...rules, authorize, demotes: true })
  // A manager's server stays reachable without a current list, because the next list comes from there. It is refused
  // after its demotion.
  const managerGate = createGate({ ...rules, authorize: checkNotLost })
  // This gate needs no current list either, because the next list may arrive through the server that it guards.
  const connectionGate = createGate({ ...rules, authorize: checkNotLost, demotes: true })
  return { memberGate, managerGate, connectionGate }
}

/**
 * The managers that an identity has connected to. An evicted manager may have sent forged answers, so the identity must
 * fetch them again after the eviction of one.
 */
interface CalledManagers {
  readonly add: (manager: PeerIdentity) => void
  /** The result rises when one of them is evicted or demoted. */
  readonly countEvicted: () => number
}

function trackCalledManagers(evictions: GateEvictions, now: () => number): CalledManagers {
  const managersById = new Map<string, PeerIdentity>()
  let evictedCount = 0
  return {
    add: (manager) => void managersById.set(manager.nodeId, { ...manager }),
    countEvicted: () => {
      for (const [nodeId, manager] of managersById) {
        if (evictionHitting(evictions.view.set, manager, now()) === null) continue
        managersById.delete(nodeId)
        evictedCount += 1
      }
      return evictedCount
    },
  }
}

/** Returns `identity.peerOf`, with which a server checks the client of each request. */
function createPeerOf(
  memberGate: PeerGate,
  checkUsable: () => void,
  onPeer?: (peer: PeerIdentity) => void,
): IdentityTls['peerOf'] {
  const admittedSockets = new WeakSet<TLSSocket>()
  return function peerOf(request, ...argumentsAfterRequest) {
    checkUsable()
    const wantedPeer = readWantedPeer(argumentsAfterRequest)
    const socket = socketOf(request)
    const peer = memberGate.peerOf(socket)
    // `onPeer` also hears of a verified client that the next check refuses.
    if (!admittedSockets.has(socket)) onPeer?.({ ...peer })
    checkPeerLimits(peer, wantedPeer)
    // From now on, an eviction closes this connection.
    if (!admittedSockets.has(socket)) memberGate.admit(socket)
    admittedSockets.add(socket)
    return peer
  }
}

interface IdentityTlsParts {
  readonly block: Block
  /** The CA, if the identity was opened with one. */
  readonly ca?: object | undefined
  readonly connect?: Connect
  /** Gets the verified client of each new connection. */
  readonly onPeer?: ((peer: PeerIdentity) => void) | undefined
  /** Throws for a node whose eviction this server has seen, but its restored CA lacks. */
  readonly checkNotLost?: CheckNotLost | undefined
}

export function createIdentityTls(
  firstCredentials: Credentials,
  evictions: GateEvictions,
  parts: IdentityTlsParts,
): IdentityTls {
  const { block, connect, onPeer, checkNotLost = () => undefined } = parts
  let credentials = firstCredentials
  let { roots } = parseTrustBundle(firstCredentials.trustBundle)
  const now = (): number => block.clock.now()
  // A resumed session has only the peer's own certificate, and Deno resumes sessions in spite of our options.
  const knownIssuers = (): typeof roots => parseCertificateChain(credentials.certificateChain).slice(1)
  const trust = { roots: () => roots, knownIssuers, evictions, now }
  const { memberGate, managerGate, connectionGate } = createGates(trust, checkNotLost)
  const gates = [memberGate, managerGate, connectionGate]
  const calledManagers = trackCalledManagers(evictions, now)

  const admitMember = reportRefusals(connectionGate.admit, block.emit)
  const admitClient = (socket: TLSSocket): void => {
    // Any other server checks its clients only for each request, so that it can answer a refused client.
    if (!servers.isForMembers(socket)) return
    checkNotExpired(credentials)
    admitMember(socket)
  }
  const admitServer = (socket: TLSSocket): void => {
    checkNotExpired(credentials)
    const isManager = certificateOf(socket)?.subject.OU === roleName('manager')
    const serverGate = isManager ? managerGate : memberGate
    serverGate.admit(socket)
    if (isManager) calledManagers.add(managerGate.peerOf(socket))
  }
  /** Runs after each handshake. `side` is the part that this identity has in the connection. */
  const admit = (socket: TLSSocket, side: 'client' | 'server'): void => {
    block.checkOpen()
    if (side === 'server') admitClient(socket)
    else admitServer(socket)
  }
  const checkUsable = (): void => {
    block.checkOpen()
    checkNotExpired(credentials)
  }
  const hot = hotTls(firstCredentials, { drains: true, admit })

  const dialer = Object.assign(dialThrough(connect, hot), { hasConnect: connect !== undefined })
  const servers = followingServerOptions(hot)
  // A polluted `Object.prototype` must not open a worker's servers.
  const hasCa = readField(parts, 'ca') !== undefined
  const { serverOptions, serveGrpc } = createIdentityServers({ hot, servers, hasCa, checkOpen: block.checkOpen })
  const agentFor = createClientCache<Agent>()
  let isOpen = true
  const withCurrentCertificate = followCertificate(() => (isOpen ? hot.serverOptions() : null))

  return {
    update: (newCredentials) => {
      const formerBundle = credentials.trustBundle
      hot.update(newCredentials)
      credentials = newCredentials
      if (newCredentials.trustBundle === formerBundle) return
      roots = parseTrustBundle(newCredentials.trustBundle).roots
      runAll(gates.map((gate) => gate.recheck))
    },
    hasFormerConnections: () => hot.connections().former > 0,
    countEvictedServers: calledManagers.countEvicted,
    dialer,
    grpcAndFetch: { ...createIdentityClients(dialer, block.checkOpen), serveGrpc },
    serverOptions,
    clientOptions: (server?: PeerLimits, ...surplus: readonly unknown[]) => {
      block.checkOpen()
      checkNoSurplusArgument('identity.clientOptions', surplus)
      const wantedServer = readWantedServer('identity.clientOptions', server)
      const agent = agentFor(poolKeyOf(wantedServer), () => hotAgent(hot, checksFor(wantedServer)).agent)
      return { ...refuseOtherAgents(), agent }
    },
    tls: <Options extends object>(options: Options = {} as Options, ...surplus: readonly unknown[]) => {
      block.checkOpen()
      checkNoSurplusArgument('identity.tls', surplus)
      return withCurrentCertificate(options)
    },
    peerOf: createPeerOf(memberGate, checkUsable, onPeer),
    [Symbol.dispose]: () => {
      isOpen = false
      servers[Symbol.dispose]()
      for (const gate of gates) gate[Symbol.dispose]()
      hot.cut(new IdentityError('ALREADY_CLOSED', 'the identity was closed; open it again'))
    },
  }
}
