import { X509Certificate } from 'node:crypto'
import { checkServerIdentity, type DetailedPeerCertificate, type PeerCertificate } from 'node:tls'
import { systemClock } from '@leastwise/base/node'
import { type Certificate, parseCertificate } from '../../certificate/certificate.ts'
import { ORGANIZATION } from '../../certificate/name.ts'
import { listedIssuers, noEvictions, notEvicted } from '../../eviction/eviction-view.ts'
import type { HeldEvictions } from '../../eviction/held-evictions.ts'
import { type ClusterId, parseClusterId, parseNodeSubject, type Role } from '../../membership/node-identity.ts'
import { allowRoles, type LeafAuthorizer } from '../../verifying/authorizer.ts'
import { type PeerIdentity, verifyPeerSync } from '../../verifying/verify.ts'
import { presentedChain } from '../peer-of.ts'
import { systemVerifier } from '../signer.ts'
import { refusalBy } from './refusal.ts'

/** What a client requires of a manager, besides a certificate under its trust bundle. */
export interface ManagerTrust {
  /**
   * The one cluster whose managers are meant. Unless given, it is that of the client's own certificate; any, for a client without one, and for a workload with
   * a SPIFFE ID, which meets those of other trust domains.
   */
  readonly clusterId?: ClusterId
  /** Evicted managers are refused, and so are the certificates that their intermediates have issued. */
  readonly evictions?: Pick<HeldEvictions, 'view'>
  /** A further check of a verified manager. If it throws, the connection is closed. */
  readonly authorize?: LeafAuthorizer
}

/** Options of {@link managerBehind}. */
export interface ManagerRules {
  readonly roots: readonly Certificate[]
  /** `null` for any cluster. */
  readonly clusterId: ClusterId | null
  /** The present, epoch milliseconds. */
  readonly now: number
  readonly evictions?: Pick<HeldEvictions, 'view'>
  readonly authorize?: LeafAuthorizer
  /** Default is `manager`. */
  readonly role?: Role
}

/**
 * Which manager presents this chain, by the rules that hold for every peer.
 *
 * @throws {@link IdentityError} with the codes of {@link verifyPeer}, `PEER_WRONG_ROLE` for another node, `PEER_EVICTED`.
 */
export function managerBehind(
  presented: DetailedPeerCertificate,
  { roots, clusterId, now, evictions, authorize, role = 'manager' }: ManagerRules,
): PeerIdentity {
  const chain = presentedChain(presented)
  const [leaf] = chain
  const from = { readView: () => evictions?.view ?? noEvictions, now: () => now }
  const peer = verifyPeerSync(chain, {
    roots,
    now,
    verifier: systemVerifier,
    isRevokedIssuer: listedIssuers(from),
    clusterId: clusterId ?? parseNodeSubject(leaf?.subject ?? EMPTY_NAME).clusterId,
  })
  allowRoles(role)(peer)
  // The lists come from managers: without one that is believed no newer list would come.
  notEvicted({ ...from, whenStale: 'pass' })(peer)
  // The leaf exists here, because an empty chain fails verification.
  const refusal = authorize === undefined || leaf === undefined ? undefined : refusalBy(authorize, peer, leaf)
  if (refusal !== undefined) throw refusal
  return peer
}

const EMPTY_NAME = { der: new Uint8Array(0), attributes: [] }

/** The names that say what a node is. */
const ROLES: ReadonlyMap<string, Role> = new Map([
  ['swarm-manager', 'manager'],
  ['swarm-ca', 'manager'],
  ['swarm-worker', 'worker'],
])

/** The name of the role that a certificate claims. The claim is verified afterwards. */
const roleNameIn = ({ subjectaltname = '' }: PeerCertificate): string =>
  subjectaltname.split(', ').includes('DNS:swarm-manager') ? 'swarm-manager' : 'swarm-worker'

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/gu

/** Returns the roots in a bundle that TLS has accepted. A root that we cannot parse is not trusted. */
function rootsIn(trustBundle: string): readonly Certificate[] {
  return (trustBundle.match(CERTIFICATE) ?? []).flatMap((pem) => {
    try {
      return [parseCertificate(new Uint8Array(new X509Certificate(pem).raw))]
    } catch {
      return []
    }
  })
}

/** The cluster of a client by its own certificate, be it a node's or an operator's. */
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
 * Creates the last check of a client's handshake. A name that TLS finds in a certificate proves little: an issuer for
 * workers can put `swarm-manager` where name constraints do not apply. So a server that answers to the name of a role
 * must have that role by our own verification. Only TLS checks other names.
 */
export function managerCheck(
  { trustBundle, certificateChain }: { readonly trustBundle: string; readonly certificateChain: string | null },
  { clusterId, evictions, authorize }: ManagerTrust = {},
): (name: string, certificate: PeerCertificate) => Error | undefined {
  let rules: Omit<ManagerRules, 'now'> | null = null
  return (wanted, certificate) => {
    const name = wanted === 'swarm-node' ? roleNameIn(certificate) : wanted
    const mismatch = checkServerIdentity(name, certificate)
    const role = ROLES.get(name)
    if (mismatch !== undefined || role === undefined) return mismatch
    rules ??= {
      roots: rootsIn(trustBundle),
      clusterId: clusterId ?? (certificateChain === null ? null : ownCluster(certificateChain)),
      ...(evictions === undefined ? {} : { evictions }),
      ...(authorize === undefined ? {} : { authorize }),
    }
    const asked = { ...rules, role, now: systemClock.now() }
    return refusalBy(managerBehind, certificate as DetailedPeerCertificate, asked)
  }
}
