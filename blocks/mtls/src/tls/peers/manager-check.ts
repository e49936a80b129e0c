// A client's check of the server that it has reached. Every node has a certificate from the same root, so TLS alone
// would let a worker pose as the manager. The server must also have the expected role and cluster, and not be evicted.

import { X509Certificate } from 'node:crypto'
import { checkServerIdentity, type DetailedPeerCertificate, type PeerCertificate } from 'node:tls'
import { FUNCTION, limit, type Rules, readField, readOptions, SHARED_BY_PURE_CALLS } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { type Certificate, parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { ORGANIZATION } from '@leastwise/identity/certificate/names/name.ts'
import {
  type ClusterId,
  parseClusterId,
  parseNodeSubject,
  type Role,
} from '@leastwise/identity/certificate/names/node-identity.ts'
import { CLUSTER_ID } from '@leastwise/identity/certificate/option-rules.ts'
import { isKnownEvictions, type KnownEvictions } from '@leastwise/identity/eviction/known-evictions.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import type { LeafAuthorizer } from '@leastwise/identity/verifying/authorizer.ts'
import {
  checkPeerLimits,
  hasPeerLimits,
  PEER_LIMIT_RULES,
  type PeerLimits,
} from '@leastwise/identity/verifying/peer-limits.ts'
import { verifyPeerSync } from '@leastwise/identity/verifying/verify-peer.ts'
import {
  type EvictionView,
  heldView,
  listedIssuers,
  notEvicted,
  viewOfKnown,
} from '@leastwise/membership/eviction/eviction-view.ts'
import type { HeldEvictions } from '@leastwise/membership/eviction/held-evictions.ts'
import { refusalBy } from '../connections/refusal.ts'
import { EVICTIONS } from '../connections/tls-rules.ts'
import { presentedChain } from './peer-of.ts'

/**
 * The checks that a TLS client applies to its server, in addition to verifying its chain against the trust bundle. They
 * run for each server name, and only a node's certificate passes them. So give none for a host certificate. A check that
 * is present must not be `undefined`.
 */
export interface ManagerTrust extends PeerLimits {
  /**
   * The cluster that the server must belong to. The default is the cluster in the client's own certificate. By
   * default, any cluster is accepted if the client has no certificate, or if it has a SPIFFE ID and so may call other
   * trust domains.
   */
  readonly clusterId?: ClusterId
  /** Evicted servers are refused, and so are the certificates that their intermediates have issued. */
  readonly evictions?: Pick<HeldEvictions, 'view'>
  /** A further check of a verified server. If it refuses, the connection is closed. */
  readonly authorize?: LeafAuthorizer
}

const TRUST_RULES: Rules<ManagerTrust> = {
  ...PEER_LIMIT_RULES,
  clusterId: limit(CLUSTER_ID),
  evictions: limit({
    expected: `${EVICTIONS.expected}, or the field evictions of a trust`,
    test: (evictions) => isKnownEvictions(evictions) || EVICTIONS.test(evictions),
  }),
  authorize: limit(FUNCTION),
}

/** A {@link ManagerTrust}, or the trust of a pure host. */
export type GivenManagerTrust = Omit<ManagerTrust, 'evictions'> & {
  readonly evictions?: NonNullable<ManagerTrust['evictions']> | KnownEvictions
  readonly roots?: unknown
}

/** The evictions of a pure host's trust, in the form that the blocks read. */
class EvictionsOfTrust {
  readonly view: EvictionView

  constructor(evictions: KnownEvictions) {
    this.view = viewOfKnown(evictions)
  }
}

export function readManagerTrust(call: string, given: GivenManagerTrust): ManagerTrust {
  const trust = readOptions(call, given as ManagerTrust, TRUST_RULES, SHARED_BY_PURE_CALLS)
  const evictions: unknown = trust.evictions
  return isKnownEvictions(evictions) ? Object.assign(trust, { evictions: new EvictionsOfTrust(evictions) }) : trust
}

/** What {@link verifyServer} verifies against. */
interface ServerRules {
  readonly roots: readonly Certificate[]
  /** The cluster that the server must belong to. `null` accepts any cluster. */
  readonly clusterId: ClusterId | null
  /** The current time in epoch milliseconds. */
  readonly now: number
  /** The role that the server's name stands for. `null` accepts either role. */
  readonly role: Role | null
}

/**
 * Verifies the chain that a server has presented, and then runs the checks of the application.
 *
 * @throws {@link IdentityError} with the codes of {@link verifyPeer}, `PEER_EVICTED` or `EVICTIONS_STALE`.
 */
export function verifyServer(presented: DetailedPeerCertificate, rules: ServerRules, trust: ManagerTrust = {}): void {
  const { roots, clusterId, now, role } = rules
  const evictions = readField(trust, 'evictions')
  const authorize = readField(trust, 'authorize')
  const chain = presentedChain(presented)
  const [leaf] = chain
  const evictionSource = { readView: () => heldView(evictions), now: () => now }
  const peer = verifyPeerSync(chain, {
    roots,
    now,
    verifier: systemVerifier,
    isRevokedIssuer: listedIssuers(evictionSource),
    // To accept any cluster, the check expects the one that the leaf itself names.
    clusterId: clusterId ?? parseNodeSubject(leaf?.subject ?? EMPTY_NAME).clusterId,
  })
  if (role !== null) checkPeerLimits(peer, { role })
  checkPeerLimits(peer, trust)
  // A stale view is accepted, because the next eviction list has to come from a manager. With the trust of a pure
  // host, it is accepted only for a manager.
  const refusesStale = evictions instanceof EvictionsOfTrust && peer.role !== 'manager'
  notEvicted({ ...evictionSource, whenStale: refusesStale ? 'refuse' : 'pass' })(peer)
  // The leaf exists here, because an empty chain fails verification.
  const refusal = authorize === undefined || leaf === undefined ? undefined : refusalBy(authorize, peer, leaf)
  if (refusal !== undefined) throw refusal
}

/** Stands for the subject of a missing leaf. It names no node, so `parseNodeSubject` throws for it. */
const EMPTY_NAME = { der: new Uint8Array(0), attributes: [] }

/** The server names that stand for a role. */
const ROLES: ReadonlyMap<string, Role> = new Map([
  ['swarm-manager', 'manager'],
  ['swarm-ca', 'manager'],
  ['swarm-worker', 'worker'],
])

/** The name that a certificate must have. For `swarm-node`, it is the role that the certificate claims. */
export function expectedName(serverName: string, { subjectaltname = '' }: PeerCertificate): string {
  if (serverName !== 'swarm-node') return serverName
  return subjectaltname.split(', ').includes('DNS:swarm-manager') ? 'swarm-manager' : 'swarm-worker'
}

/**
 * Node reports a wrong role as a wrong host name, which makes people turn the check off. So this returns an error whose
 * message names the role. The error code stays Node's.
 */
function explainMismatch(mismatch: Error, wantedRole: Role, { subjectaltname = '' }: PeerCertificate): Error {
  const otherRole = wantedRole === 'manager' ? 'worker' : 'manager'
  if (!subjectaltname.split(', ').includes(`DNS:swarm-${otherRole}`)) return mismatch
  const message = `the server has the role ${otherRole} in the altnames of its certificate, and this client accepts only a ${wantedRole}, named 'swarm-${wantedRole}'; check the address. To call a ${otherRole}, give { role: '${otherRole}' } to clientOptions or dispatcher, or the server name 'swarm-${otherRole}' to clientContextOptions`
  return Object.assign(new Error(message), mismatch, { code: 'ERR_TLS_CERT_ALTNAME_INVALID', message })
}

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/gu

/** Returns the roots in a bundle that TLS has accepted. A root that this package cannot parse is not trusted. */
function rootsIn(trustBundle: string): readonly Certificate[] {
  return (trustBundle.match(CERTIFICATE) ?? []).flatMap((pem) => {
    try {
      return [parseCertificate(new Uint8Array(new X509Certificate(pem).raw))]
    } catch {
      return []
    }
  })
}

/**
 * Returns the cluster id in the client's own certificate, which is a node's or an operator's. Returns `null` if the
 * certificate names no cluster, or has a URI such as a SPIFFE ID.
 */
function ownCluster(certificateChain: string): ClusterId | null {
  try {
    const { subject, altNames } = parseCertificate(new Uint8Array(new X509Certificate(certificateChain).raw))
    const [organization] = subject.attributes
    if (organization?.type !== ORGANIZATION || altNames.some(({ kind }) => kind === 'uri')) return null
    return parseClusterId(organization.value)
  } catch {
    return null
  }
}

/**
 * Creates the `checkServerIdentity` function of a TLS client. If the server name stands for a role, the function
 * verifies that the server's certificate has that role. For another name, it applies the standard check of TLS, and the
 * checks in `trust`.
 *
 * The name alone is not enough, because an issuer for workers can put `swarm-manager` into a field that name
 * constraints do not cover.
 *
 * @param trust - A result of {@link readManagerTrust}.
 */
export function managerCheck(
  { trustBundle, certificateChain }: { readonly trustBundle: string; readonly certificateChain: string | null },
  trust: ManagerTrust,
): (name: string, certificate: PeerCertificate) => Error | undefined {
  const hasChecks = hasPeerLimits(trust) || (trust.clusterId ?? trust.evictions ?? trust.authorize) !== undefined
  let cluster: Pick<ServerRules, 'clusterId' | 'roots'> | null = null
  return (serverName, certificate) => {
    const name = expectedName(serverName, certificate)
    const mismatch = checkServerIdentity(name, certificate)
    const role = ROLES.get(name) ?? null
    if (mismatch !== undefined) return role === null ? mismatch : explainMismatch(mismatch, role, certificate)
    // Such a server may have a host certificate, which names no node.
    if (role === null && !hasChecks) return undefined
    // The roots are parsed at the first handshake, and then kept.
    cluster ??= {
      roots: rootsIn(trustBundle),
      clusterId: trust.clusterId ?? (certificateChain === null ? null : ownCluster(certificateChain)),
    }
    const rules = { ...cluster, role, now: systemClock.now() }
    // `refusalBy` returns the error that `verifyServer` throws, as TLS expects it.
    return refusalBy(verifyServer, certificate as DetailedPeerCertificate, rules, trust)
  }
}
