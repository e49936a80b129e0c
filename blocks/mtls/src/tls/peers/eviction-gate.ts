// Enforces evictions on TLS connections. A peer is checked at its handshake, and again whenever the evictions change.
// Its connection is closed as soon as it is evicted, its role changes, or its certificate expires.

import type { TLSSocket } from 'node:tls'
import {
  checkNoSurplusArgument,
  FUNCTION,
  lendFields,
  limit,
  oneOf,
  optional,
  type Rules,
  readField,
  readPureOptions,
} from '@leastwise/base'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { ROOTS } from '@leastwise/identity/certificate/option-rules.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { LeafAuthorizer } from '@leastwise/identity/verifying/authorizer.ts'
import type { PeerIdentity } from '@leastwise/identity/verifying/verify-peer.ts'
import { evictionHitting } from '@leastwise/membership/eviction/eviction-set.ts'
import { listedIssuers, notEvicted } from '@leastwise/membership/eviction/eviction-view.ts'
import type { EvictionFollower, HeldEvictions } from '@leastwise/membership/eviction/held-evictions.ts'
import { createConnectionRegistry } from '../connections/connection-registry.ts'
import { endWithCertificate } from '../connections/end-with-certificate.ts'
import { refusalBy } from '../connections/refusal.ts'
import { EVICTIONS } from '../connections/tls-rules.ts'
import { provenChainOf } from './kept-verification.ts'
import { noCertificateError, type PeerTrust, verifyConnection } from './peer-of.ts'

/** The part of {@link HeldEvictions} that {@link createPeerGate} needs. */
export type GateEvictions = Pick<HeldEvictions, 'clusterId' | 'follow' | 'view'>

/** Options of {@link createPeerGate}. */
export interface PeerGateOptions {
  /**
   * Returns the currently trusted roots. It is called for each check, and must return the same array until the roots
   * change.
   */
  readonly roots: () => PeerTrust['roots']
  readonly evictions: HeldEvictions
  /** Returns the current time in epoch milliseconds. */
  readonly now: () => number
  /**
   * What to do when no list has arrived for too long. `refuse` refuses all peers and closes open connections, so an
   * attacker gains nothing by blocking lists. `pass` accepts peers that are not known to be evicted. Use it if the
   * managers push no lists, or if their outage must not stop the service.
   */
  readonly whenStale: 'refuse' | 'pass'
  /** Returns intermediates that complete a peer's chain if Node reports only the leaf; see {@link PeerTrust}. */
  readonly knownIssuers?: PeerTrust['knownIssuers']
  /** An additional check for peers that are not evicted, for example of their role. */
  readonly authorize?: LeafAuthorizer
}

const GATE_RULES: Rules<PeerGateOptions> = {
  roots: FUNCTION,
  evictions: EVICTIONS,
  now: FUNCTION,
  whenStale: oneOf('refuse', 'pass'),
  knownIssuers: optional(FUNCTION),
  authorize: limit(FUNCTION),
}

/** The roots and issuers for one verification. */
type OtherTrust = Pick<PeerTrust, 'knownIssuers' | 'roots'>

const OTHER_TRUST_RULES: Rules<OtherTrust> = { roots: ROOTS, knownIssuers: optional(FUNCTION) }

/** Decides which peers may connect to a service on a node, and closes the connections of evicted peers. */
export interface PeerGate extends EvictionFollower, Disposable {
  /**
   * Verifies and authorizes the peer of a new connection, and tracks the connection for later evictions. It throws to
   * refuse the peer. Pass it as `admit` in {@link HotTlsOptions}.
   */
  readonly admit: (socket: TLSSocket) => void
  /**
   * Verifies the peer of a connection again, and returns it. Call it for each request on a long-lived connection.
   *
   * @param trust - Verifies with these roots and issuers instead of the present ones, such as for a connection that
   * drains.
   * @throws {@link IdentityError} `PEER_UNKNOWN` for a peer without a certificate, `PEER_EVICTED`,
   * `PEER_ISSUER_REVOKED`, `EVICTIONS_STALE`, the codes of {@link peerOf}, or the refusal of
   * {@link PeerGateOptions.authorize}.
   */
  readonly peerOf: (socket: TLSSocket, trust?: Pick<PeerTrust, 'knownIssuers' | 'roots'> | number) => PeerIdentity
  /**
   * Checks all peers again, and disconnects those that are refused. New eviction lists trigger it automatically. Call
   * it when trust changes.
   *
   * @returns The peers that were disconnected, one for each connection.
   */
  readonly recheck: () => readonly PeerIdentity[]
  /** The peers of the open connections, one for each connection. */
  readonly peers: () => readonly PeerIdentity[]
}

interface AdmittedConnection {
  readonly socket: TLSSocket
  readonly peer: PeerIdentity
}

/**
 * Creates a {@link PeerGate}, which enforces evictions on direct connections between nodes until it is disposed. An
 * evicted node is refused at its next handshake. Its open connections are closed as soon as the eviction list arrives.
 */
export function createPeerGate(
  options: Omit<PeerGateOptions, 'evictions'> & {
    readonly evictions: Pick<HeldEvictions, 'clusterId' | 'follow' | 'view'>
  },
): PeerGate {
  return createGate(readPureOptions('createPeerGate', options, GATE_RULES))
}

/** Reads what `gate.peerOf` gets after the socket. */
function readOtherTrust(socket: TLSSocket, [trust, ...surplus]: readonly unknown[]): OtherTrust | undefined {
  // As a callback of `map` or `forEach`, `peerOf` gets an index or the socket in place of the roots.
  if (typeof trust === 'number' || trust === socket) return undefined
  checkNoSurplusArgument('gate.peerOf', surplus)
  if (trust === undefined) return undefined
  return readPureOptions('gate.peerOf', trust as OtherTrust, OTHER_TRUST_RULES)
}

/** The further rules of the gate of `openIdentity`. */
export interface GateRules extends Omit<PeerGateOptions, 'evictions'> {
  readonly evictions: GateEvictions
  /**
   * A change of role evicts a node's certificates, but not the node. If true, a peer with such a certificate is
   * demoted: the gate admits it as a worker, so that it can renew. An evicted node is still refused.
   */
  readonly demotes?: boolean
}

export function createGate(options: GateRules): PeerGate {
  const { roots, evictions, now, whenStale, knownIssuers = () => [], authorize = () => undefined } = options
  const evictionSource = { readView: () => evictions.view, now }
  // `readField` ignores a polluted `Object.prototype`, which could otherwise admit evicted certificates.
  const demotes = readField(options, 'demotes') === true
  const isRevokedIssuer = listedIssuers(evictionSource)
  const throwIfEvicted = notEvicted({ ...evictionSource, whenStale })
  const authorizedPeerOf = (socket: TLSSocket, otherTrust?: OtherTrust): PeerIdentity => {
    const verifiedPeer = verifyConnection(socket, {
      roots: otherTrust?.roots ?? roots(),
      knownIssuers: otherTrust?.knownIssuers ?? knownIssuers,
      clusterId: evictions.clusterId,
      now: now(),
      isRevokedIssuer,
    })
    if (verifiedPeer === null) throw noCertificateError()
    // A verified chain has a leaf.
    const [leaf] = provenChainOf(socket) as readonly [Certificate]
    const isDemoted = demotes && evictionHitting(evictions.view.set, verifiedPeer, now()) === 'certificate'
    const peer = isDemoted ? { ...verifiedPeer, role: 'worker' as const } : verifiedPeer
    // The certificate of a demoted peer is evicted, and that must not refuse it here. An empty serial number matches no
    // certificate, so only the eviction of the whole node refuses that peer.
    throwIfEvicted(isDemoted ? { ...peer, serial: '' } : peer)
    const refusal = refusalBy(authorize, peer, leaf)
    if (refusal !== undefined) throw refusal
    return peer
  }
  // The registry runs this check for each open connection at a `recheck`, and closes those for which it throws.
  const registry = createConnectionRegistry<AdmittedConnection>({
    authorize: ({ socket, peer }) => {
      if (authorizedPeerOf(socket).role !== peer.role)
        throw new IdentityError('PEER_WRONG_ROLE', 'the peer was demoted; it must renew')
    },
  })
  const gate: PeerGate = {
    admit: (socket) => {
      const admittedPeer = authorizedPeerOf(socket)
      // The application may hold `admittedPeer`, and change it. So the gate decides by a private copy.
      const peer = { ...admittedPeer }
      // This registers `admittedPeer` as the object that the application sees in place of that copy. `lendFields(peer)`
      // below returns that object each time, or a fresh copy once the application has changed one of its fields.
      lendFields(peer, undefined, admittedPeer)
      registry.bind(socket, { socket, peer })
      endWithCertificate(socket, peer.notAfter, now)
    },
    peerOf: (socket, ...furtherArguments) => authorizedPeerOf(socket, readOtherTrust(socket, furtherArguments)),
    recheck: () => registry.recheck().map(({ peer }) => lendFields(peer)),
    peers: () => registry.peers().map(({ peer }) => lendFields(peer)),
    [Symbol.dispose]: () => {
      stopFollowing()
    },
  }
  // From now on, each change of the evictions calls `gate.recheck`.
  const stopFollowing = evictions.follow(gate)
  return gate
}
