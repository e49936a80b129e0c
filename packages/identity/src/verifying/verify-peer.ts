// Authenticates a node: its certificate must chain to a trusted root, be valid now, and name this cluster. The result
// says who the peer is. An evicted peer is refused only if the caller gives the evictions.

import {
  checkNoInheritedZone,
  checkNoSurplusArgument,
  DIGEST,
  FUNCTION,
  limit,
  type Now,
  optional,
  type Rules,
  readNow,
  readPureOptions,
  VERIFIER,
} from '@leastwise/base'
import type { Certificate } from '../certificate/certificate.ts'
import { NODE_RULES } from '../certificate/issuer-rules.ts'
import { type ClusterId, type NodeSubject, parseNodeSubject } from '../certificate/names/node-identity.ts'
import { readNodeNames } from '../certificate/names/node-names.ts'
import type { SpiffeId, TrustDomain } from '../certificate/names/spiffe-id.ts'
import type { Zone } from '../certificate/names/zone.ts'
import { CLUSTER_ID, ROOTS, TIME, TRUST_DOMAIN } from '../certificate/option-rules.ts'
import type { Validity } from '../certificate/validity.ts'
import { IdentityError } from '../errors.ts'
import type { Digest, SignatureVerifier, SyncSignatureVerifier } from '../ports.ts'
import { evictionCheckOf, GIVEN_TRUST_RULES, type GivenTrust, readChain, resolveTrust } from './given-trust.ts'
import { firstSigned, firstSignedSync, type TrustPath } from './path.ts'
import { checkPeerLimits, PEER_LIMIT_RULES, type PeerLimits } from './peer-limits.ts'
import { spiffeIdWithin } from './spiffe-rule.ts'
import { checkTime, type PreparedPath, preparePath, provenBy, provenPath } from './verify-path.ts'

/** Options of {@link verifyPeer}. */
export interface VerifyPeerOptions extends PeerLimits {
  /** The roots of the cluster's trust bundle. */
  readonly roots: readonly Certificate[]
  /** The current time in epoch milliseconds. */
  readonly now: number
  /** The cluster that the peer must belong to. */
  readonly clusterId: ClusterId
  readonly verifier: SignatureVerifier
  /** If it is given, the resulting {@link PeerIdentity} includes the certificate's fingerprint. */
  readonly digest?: Digest
  /** The cluster's own trust domain. Without it, a certificate's SPIFFE ID is unchecked, and must not be relied on. */
  readonly trustDomain?: TrustDomain
  /**
   * Returns true for a revoked intermediate, which it can recognize by serial number, key identifier or name. It is
   * called for every intermediate on a path to a root. Certificates from a revoked intermediate are refused.
   */
  readonly isRevokedIssuer?: (issuer: Certificate) => boolean
}

const PEER_OPTIONS: Rules<VerifyPeerOptions> = {
  verifier: VERIFIER,
  now: {
    expected: 'a number of milliseconds since 1970, or a function that returns one',
    test: (now) => typeof now === 'function' || TIME.test(now),
  },
  roots: ROOTS,
  clusterId: CLUSTER_ID,
  digest: optional(DIGEST),
  trustDomain: optional(TRUST_DOMAIN),
  isRevokedIssuer: limit(FUNCTION),
  ...PEER_LIMIT_RULES,
}

/** The identity of a node, read from its verified certificate. */
export interface PeerIdentity extends NodeSubject, Validity {
  /** The certificate's serial number in lower-case hexadecimal. */
  readonly serial: string
  /** The SHA-256 of the certificate in lower-case hex. It is present if the option `digest` was given. */
  readonly fingerprint?: string
  /** The node's SPIFFE ID. It is present if the option `trustDomain` was given and the certificate has an ID. */
  readonly spiffeId?: SpiffeId
  /** The node's zone (a named part of the cluster), if the certificate has one. */
  readonly zone?: Zone
}

/**
 * Verifies the certificate chain of a node, and returns the node's identity. The chain is PEM or parsed. It has the
 * leaf first, followed by up to two intermediates, and may end with the root. With `role`, `zone` or `nodeId`, it accepts
 * only such a peer. With `evictions`, it refuses evicted nodes. Spread `cluster.trust` or a result of
 * `verifyEvictionList` into the options.
 *
 * The leaf must not be a CA, must allow digital signatures, must be for TLS servers and clients, and must have exactly
 * the subject of a node. Each issuer must be a CA that may sign certificates and is valid now, and its path length, key
 * usages and name constraints must permit the leaf. The signatures must verify up to one of `roots`. No certificate may
 * have an unknown critical extension.
 *
 * If an issuer has name constraints, the leaf's DNS names must be exactly those that follow from its subject. So the
 * constraints also restrict the cluster, the role and the zone.
 *
 * The validity period and the cluster are checked after the chain. So `PEER_EXPIRED` and `PEER_WRONG_CLUSTER` imply
 * that the chain is authentic.
 *
 * @throws {@link IdentityError} For the leaf: `PEER_PROFILE_INVALID`, `PEER_SUBJECT_INVALID`, `PEER_NAMES_INVALID`,
 *   `PEER_NOT_YET_VALID`, `PEER_EXPIRED`. For its chain: `PEER_CHAIN_INVALID`, `PEER_UNTRUSTED`, `PEER_ISSUER_UNFIT`,
 *   `PEER_ISSUER_REVOKED`, `PEER_NAMES_FORBIDDEN`. For a node that the options do not allow: `PEER_WRONG_CLUSTER`,
 *   `PEER_WRONG_ROLE`, `PEER_WRONG_ZONE`, `PEER_WRONG_NODE`. With `trustDomain`: `PEER_SPIFFE_ID_INVALID`,
 *   `PEER_WRONG_TRUST_DOMAIN`. With `evictions`: `PEER_EVICTED`, `EVICTIONS_STALE`.
 * @see RFC 5280 section 6.1
 *
 * @example
 * ```ts
 * import { parseCertificateChain, parseClusterId, verifyPeer } from 'leastwise/identity'
 * import { parseTrustBundle } from 'leastwise/identity/parts'
 * import { memoryStore, openCa, openIdentity, systemVerifier } from 'leastwise/identity/node'
 *
 * await using ca = await openCa({ store: memoryStore() })
 * await using identity = await openIdentity({ store: memoryStore(), ca })
 *
 * const chain = parseCertificateChain(identity.certificate)
 * const { roots } = parseTrustBundle(ca.trustBundle)
 * const options = { roots, clusterId: parseClusterId(ca.clusterId), now: () => Date.now(), verifier: systemVerifier }
 * const peer = await verifyPeer(chain, options)
 * assert.equal(peer.nodeId, identity.nodeId)
 * await assert.rejects(verifyPeer(chain, { ...options, now: peer.notAfter + 1 }), { code: 'PEER_EXPIRED' })
 * ```
 */
export function verifyPeer(
  chain: string | readonly Certificate[],
  trust: GivenTrust<VerifyPeerOptions>,
): Promise<PeerIdentity>
export async function verifyPeer(
  chain: string | readonly Certificate[],
  trust: GivenTrust<VerifyPeerOptions>,
  ...surplus: readonly unknown[]
): Promise<PeerIdentity> {
  checkNoSurplusArgument('verifyPeer', surplus)
  const given = readPureOptions('verifyPeer', trust, { ...PEER_OPTIONS, ...GIVEN_TRUST_RULES })
  const options = resolveTrust<VerifyPeerOptions>(given)
  checkNoInheritedZone()
  const checkNotEvicted = evictionCheckOf(given, options.now)
  const peer = await verifyInAnyZone(readChain(chain), options)
  checkNotEvicted(peer)
  checkPeerLimits(peer, options)
  return peer
}

/**
 * For a caller that ignores the zone. It also works if `Object.prototype` has one, so that evictions still arrive. It
 * checks no limit, and the options must not change while it runs.
 */
export async function verifyInAnyZone(
  chain: readonly Certificate[],
  options: VerifyPeerOptions,
): Promise<Omit<PeerIdentity, 'zone'>> {
  const now = readNow(options)
  const prepared = prepareNodePath(chain, options, now)
  const signedPath = await firstSigned(prepared.paths, options.verifier)
  return identityOfPath(prepared, signedPath, options, now)
}

/** Checks the leaf, and finds the valid paths from it to a root. It verifies no signature yet. */
function prepareNodePath(
  chain: readonly Certificate[],
  options: VerifyPeerOptions,
  now: number,
): PreparedPath<NodeSubject> {
  const { roots, isRevokedIssuer } = options
  const rules = isRevokedIssuer === undefined ? NODE_RULES : { ...NODE_RULES, isRevokedIssuer }
  return preparePath(chain, roots, now, rules, ({ subject }) => parseNodeSubject(subject))
}

/** Refuses a chain without a signed path. Then it checks the names, the time and the cluster of the leaf. */
function identityOfPath(
  { leaf, identity: subject }: PreparedPath<NodeSubject>,
  path: TrustPath | null,
  { clusterId, digest, trustDomain }: VerifyPeerOptions,
  now: number,
): PeerIdentity {
  const zone = zoneOf(leaf, subject, provenPath(path))
  checkTime(leaf, now)
  if (subject.clusterId !== clusterId)
    throw new IdentityError(
      'PEER_WRONG_CLUSTER',
      'peer belongs to another cluster; the peer must join this cluster first',
    )
  const spiffeId = trustDomain === undefined ? null : spiffeIdWithin(trustDomain, leaf)
  const { role, nodeId } = subject
  return {
    clusterId,
    role,
    nodeId,
    ...provenBy(leaf, digest),
    ...(spiffeId === null ? {} : { spiffeId }),
    ...(zone === null ? {} : { zone }),
  }
}

function zoneOf(leaf: Certificate, subject: NodeSubject, path: TrustPath): Zone | null {
  const nodeNames = readNodeNames(leaf.dnsNames, subject)
  const hasNameConstraints = path.some(({ issuer }) => issuer.nameConstraints !== null)
  const namesMatchSubject = nodeNames?.qualified === true
  if (hasNameConstraints && !(namesMatchSubject && hasOnlyDnsAndUriNames(leaf))) {
    // Most verifiers apply name constraints to the alternative names, and not to the subject. A subject that differs
    // from the names would evade the constraints, and so would a kind of name that they do not cover.
    throw new IdentityError(
      'PEER_NAMES_INVALID',
      'the subject alternative names of the peer certificate do not match its subject, as an issuer with name constraints requires; issue the certificate again',
    )
  }
  return nodeNames?.zone ?? null
}

const hasOnlyDnsAndUriNames = ({ altNames }: Certificate): boolean =>
  altNames.every(({ kind }) => kind === 'dns' || kind === 'uri')

/** Options of {@link verifyPeerSync}. The verifier must be synchronous. */
export interface SyncVerifyPeerOptions extends VerifyPeerOptions {
  readonly verifier: SyncSignatureVerifier
}

/**
 * The synchronous form of {@link verifyPeer}.
 *
 * @throws {@link IdentityError} with the codes of {@link verifyPeer}.
 */
export function verifyPeerSync(
  chain: readonly Certificate[],
  options: Omit<SyncVerifyPeerOptions, 'now'> & { readonly now: number | (() => number) },
): PeerIdentity
export function verifyPeerSync(
  chain: readonly Certificate[],
  options: Omit<SyncVerifyPeerOptions, 'now'> & { readonly now: Now },
  ...surplus: readonly unknown[]
): PeerIdentity {
  checkNoSurplusArgument('verifyPeerSync', surplus)
  const checked = readPureOptions('verifyPeerSync', options as SyncVerifyPeerOptions, PEER_OPTIONS)
  const { peer } = verifyPeerAndPath(chain, checked)
  checkPeerLimits(peer, checked)
  return peer
}

/** Like {@link verifyPeerSync}, but also returns the path. The caller checks the options and the limits. */
export function verifyPeerAndPath(
  chain: readonly Certificate[],
  options: SyncVerifyPeerOptions,
): { readonly peer: PeerIdentity; readonly path: TrustPath } {
  checkNoInheritedZone()
  const now = readNow(options)
  const prepared = prepareNodePath(chain, options, now)
  const path = provenPath(firstSignedSync(prepared.paths, options.verifier))
  return { peer: identityOfPath(prepared, path, options, now), path }
}
