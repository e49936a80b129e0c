// Says which node is at the other end of a TLS connection. Both TLS and this package must accept its chain. The result
// is kept for the socket, and `kept-verification.ts` says how long it holds.

import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'
import {
  checkNoInheritedZone,
  checkNoSurplusArgument,
  checkShape,
  DIGEST,
  equalBytes,
  FUNCTION,
  lendFields,
  limit,
  NOW,
  optional,
  type Rules,
  readNow,
  readPureOptions,
  STRING,
  VERIFIER,
} from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import {
  allWithFields,
  type Certificate,
  parseCertificate,
  withFields,
} from '@leastwise/identity/certificate/certificate.ts'
import { MAX_CHAIN_CERTIFICATES } from '@leastwise/identity/certificate/chain.ts'
import { isSelfIssued } from '@leastwise/identity/certificate/issuer-rules.ts'
import { ROOTS, TRUST_DOMAIN } from '@leastwise/identity/certificate/option-rules.ts'
import { MAX_TRUST_BUNDLE_ROOTS } from '@leastwise/identity/certificate/trust-bundle.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import type { SyncSignatureVerifier } from '@leastwise/identity/ports.ts'
import {
  evictionCheckOf,
  GIVEN_TRUST_RULES,
  type GivenTrust,
  resolveTrust,
} from '@leastwise/identity/verifying/given-trust.ts'
import { namesIssuer } from '@leastwise/identity/verifying/path.ts'
import {
  checkPeerLimits,
  hasPeerLimits,
  PEER_LIMIT_RULES,
  type PeerLimits,
} from '@leastwise/identity/verifying/peer-limits.ts'
import {
  type PeerIdentity,
  type VerifyPeerOptions,
  verifyPeerAndPath,
} from '@leastwise/identity/verifying/verify-peer.ts'
import { clockAt, endWithCertificate } from '../connections/end-with-certificate.ts'
import { findKeptPeer, keepVerification } from './kept-verification.ts'
import { peerCertificateOf } from './peer-certificate.ts'

/** Options of {@link peerOf}: the trusted roots, the cluster id and the time for verifying a connection's peer. */
export interface PeerTrust extends Omit<VerifyPeerOptions, 'verifier' | keyof PeerLimits>, PeerLimits {
  /**
   * The trusted roots. Pass the same array until the roots change, because a new array can invalidate the cached
   * verification.
   */
  readonly roots: readonly Certificate[]
  readonly verifier?: SyncSignatureVerifier
  /**
   * Returns true for a revoked intermediate; see {@link VerifyPeerOptions}. It is called at each check, also for a
   * chain that was already verified.
   */
  readonly isRevokedIssuer?: (issuer: Certificate) => boolean
  /**
   * Returns locally known intermediates and cross-signed roots, such as those that this cluster has issued. A resumed
   * session has only the client's first certificate, and the rest of the chain is then taken from this list.
   * These certificates are verified like any others, and are not trusted as roots.
   */
  readonly knownIssuers?: (leaf: Certificate) => readonly Certificate[]
}

/** What a connection's peer is verified against. */
export type ConnectionTrust = Omit<PeerTrust, keyof PeerLimits>

export const CONNECTION_TRUST_RULES: Rules<ConnectionTrust> = {
  roots: ROOTS,
  clusterId: STRING,
  now: NOW,
  verifier: optional(VERIFIER),
  digest: optional(DIGEST),
  trustDomain: optional(TRUST_DOMAIN),
  isRevokedIssuer: limit(FUNCTION),
  knownIssuers: optional(FUNCTION),
}

const PEER_TRUST_RULES: Rules<GivenTrust<PeerTrust>> = {
  ...CONNECTION_TRUST_RULES,
  ...PEER_LIMIT_RULES,
  ...GIVEN_TRUST_RULES,
}

/** The longest valid chain, and the roots behind it. Node's TLS adds one root, and Deno sends all roots of its bundle. */
const MAX_PRESENTED = MAX_CHAIN_CERTIFICATES + MAX_TRUST_BUNDLE_ROOTS

/**
 * Builds the chain above a leaf from the known certificates, starting with the leaf's issuer. Each signature is
 * verified. If several certificates have the issuer's key, the one that expires last is chosen.
 */
function issuersAbove(leaf: Certificate, knownIssuers: readonly Certificate[]): readonly Certificate[] {
  const issuers: Certificate[] = []
  while (issuers.length < MAX_CHAIN_CERTIFICATES - 1) {
    const certificate = issuers.at(-1) ?? leaf
    const isCandidate = (issuer: Certificate): boolean =>
      issuer !== certificate && !issuers.includes(issuer) && namesIssuer(certificate, issuer)
    const hasSigned = (issuer: Certificate): boolean =>
      systemVerifier.verify(issuer, certificate.signatureAlgorithm, certificate.tbs, certificate.signature)
    const candidates = knownIssuers.filter(isCandidate).toSorted((a, b) => b.notAfter - a.notAfter)
    const nextIssuer = candidates.find(hasSigned)
    if (nextIssuer === undefined) break
    issuers.push(nextIssuer)
  }
  return issuers
}

/**
 * Parses the certificate chain that a peer has presented, leaf first. If Node reports only the leaf, the chain is
 * completed from {@link PeerTrust.knownIssuers}. Only roots may follow the longest valid chain. They are left out,
 * because a path ends at a root of the verifier.
 *
 * @param roots - These are not parsed again.
 */
export function presentedChain(
  presentedLeaf: DetailedPeerCertificate,
  knownIssuers: PeerTrust['knownIssuers'] = () => [],
  roots: readonly Certificate[] = [],
): readonly Certificate[] {
  const chain: Certificate[] = []
  const seenLinks = new Set<object>()
  // Node reports a root as its own issuer. So the loop ends at a certificate that it has seen already.
  for (
    let link: DetailedPeerCertificate | undefined = presentedLeaf;
    link !== undefined && !seenLinks.has(link);
    link = issuerOf(link)
  ) {
    const { raw } = link
    const root = roots.find(({ der }) => equalBytes(der, raw))
    const certificate = root === undefined ? parseCertificate(raw) : withFields(root)
    // A certificate after the longest valid chain must be a root, and is left out of the result.
    const isBehindChain = seenLinks.size >= MAX_CHAIN_CERTIFICATES
    if (seenLinks.size >= MAX_PRESENTED || (isBehindChain && !isSelfIssued(certificate))) {
      throw new IdentityError(
        'PEER_CHAIN_INVALID',
        'peer presents more certificates than a chain of this cluster has; present the chain that was issued',
      )
    }
    seenLinks.add(link)
    if (!isBehindChain) chain.push(certificate)
  }
  const [leaf] = chain
  if (leaf === undefined || chain.length > 1) return chain
  return [leaf, ...issuersAbove(leaf, allWithFields(knownIssuers(leaf)))]
}

/** Returns the issuer. At the end of an incomplete chain it is `undefined`, although Node's types do not say so. */
const issuerOf = (certificate: DetailedPeerCertificate): DetailedPeerCertificate | undefined =>
  certificate.issuerCertificate

/**
 * Returns the certificate that the peer has presented, or `null` if it has presented none. Throws `PEER_DISCONNECTED`
 * if the connection has closed.
 */
export function certificateOf(socket: TLSSocket): DetailedPeerCertificate | null {
  checkShape('socket', socket, 'getPeerCertificate', 'a TLS socket, such as request.socket of node:https')
  const certificate = peerCertificateOf(socket)
  if (certificate === null || certificate === undefined) {
    throw new IdentityError(
      'PEER_DISCONNECTED',
      'the connection is closed, so its peer certificate is no longer available; drop it',
    )
  }
  return 'raw' in certificate ? (certificate as DetailedPeerCertificate) : null
}

/**
 * Completes the check of a peer whose chain this package has verified. It requires that TLS has accepted the chain too,
 * and schedules the connection to close when the certificate expires.
 *
 * @throws {@link IdentityError} `PEER_UNTRUSTED` if TLS has not accepted the chain.
 */
export function admitUntilEnd(socket: TLSSocket, notAfter: number, now: number, whose = 'this cluster'): void {
  if (!socket.authorized) {
    throw new IdentityError(
      'PEER_UNTRUSTED',
      `the peer certificate failed TLS verification; connect again with a chain to a root of ${whose}`,
    )
  }
  endWithCertificate(socket, notAfter, clockAt(now))
}

/**
 * Verifies the node at the other end of a TLS connection, and returns its identity. The options `role`, `zone` and
 * `nodeId` limit who passes. For other rules, use an {@link Authorizer}.
 *
 * Both this package and TLS must accept the presented chain. The result is cached for the socket while its root is
 * among `roots` and the certificates are valid. So a change of the roots takes effect at the next call. The connection
 * is closed when the peer's certificate expires.
 *
 * A resumed session has only the client's own certificate. If your server resumes sessions, pass `knownIssuers` to
 * `peerOf`, `svidOf` and `createPeerGate`. `issuersOf` returns the issuers of an authority.
 *
 * @param socket - A connection with a completed handshake, of a client or of a server with
 *   {@link serverContextOptions}.
 * @returns The verified identity, or `null` if the peer has presented no certificate. With `role`, `zone` or `nodeId`,
 *   the call throws `PEER_UNKNOWN` for such a peer.
 * @throws {@link IdentityError} with the codes of {@link verifyPeer} and {@link parseCertificate}, `PEER_UNTRUSTED` if
 *   only TLS refuses the chain, `PEER_DISCONNECTED` if the connection has closed. Destroy the socket after an error.
 * @throws TypeError for an unknown option, a check that is `undefined`, and a third argument.
 *
 * @example
 * ```ts
 * import { once } from 'node:events'
 * import type { AddressInfo } from 'node:net'
 * import { text } from 'node:stream/consumers'
 * import { connect, createServer } from 'node:tls'
 * import { createCsr, issueCertificate, openAuthority, selfSignedRoot } from 'leastwise/identity'
 * import { clientContextOptions, createNodeKey, peerOf, serverContextOptions, systemPorts } from 'leastwise/identity/node'
 *
 * const signer = createNodeKey()
 * const privateKey = createNodeKey()
 * const root = await selfSignedRoot(signer, systemPorts)
 * const ca = await openAuthority({ certificate: root, signer }, systemPorts)
 * const grant = { clusterId: 'vfgkpn7tce3c9wfgy2q6c6l99', nodeId: 'zzgzrbtkkntr2qw5vkdr57omt', lifetimeMs: 3_600_000 }
 * const { pem } = await issueCertificate(ca, await createCsr(privateKey), { ...grant, role: 'manager' }, systemPorts)
 * const identity = { privateKey, certificateChain: pem, trustBundle: root.pem }
 *
 * const trust = { ...systemPorts, clusterId: grant.clusterId, roots: [root] }
 * const server = createServer(serverContextOptions(identity), (socket) => {
 *   socket.on('error', () => socket.destroy())
 *   try {
 *     socket.end(peerOf(socket, trust)?.role ?? 'anonymous') // Also refuse an evicted node here.
 *   } catch {
 *     socket.destroy()
 *   }
 * })
 * await once(server.listen(0, '127.0.0.1'), 'listening')
 * const { port } = server.address() as AddressInfo
 * assert.equal(await text(connect({ host: '127.0.0.1', port, ...clientContextOptions(identity) })), 'manager')
 * server.close()
 * ```
 */
export function peerOf(socket: TLSSocket, options: GivenTrust<PeerTrust>): PeerIdentity | null
export function peerOf(
  socket: TLSSocket,
  options: GivenTrust<PeerTrust>,
  ...surplus: readonly unknown[]
): PeerIdentity | null {
  checkNoSurplusArgument('peerOf', surplus)
  const given = readPureOptions('peerOf', options, PEER_TRUST_RULES)
  const trust = resolveTrust<PeerTrust>(given)
  const checkNotEvicted = evictionCheckOf(given, trust.now)
  const peer = verifyConnection(socket, trust)
  if (peer !== null) checkNotEvicted(peer)
  // The limits are checked at each call, because the next call for this connection may have other limits.
  if (peer !== null) checkPeerLimits(peer, trust)
  else if (hasPeerLimits(trust)) throw noCertificateError()
  return peer
}

export const noCertificateError = (): IdentityError =>
  new IdentityError('PEER_UNKNOWN', 'the peer presents no certificate; connect with a node certificate of this cluster')

/** Does the work of {@link peerOf} without its limits, for options that are checked already. */
export function verifyConnection(socket: TLSSocket, trust: ConnectionTrust): PeerIdentity | null {
  checkNoInheritedZone()
  const { roots, clusterId, trustDomain, isRevokedIssuer } = trust
  const now = readNow(trust)
  const hasOwnPorts = trust.verifier !== undefined || trust.digest !== undefined
  const callTrust = { roots, clusterId, trustDomain, isRevokedIssuer, now, hasOwnPorts }

  const keptPeer = findKeptPeer(socket, callTrust)
  // `lendFields` gives the application a copy, so that a change by the application cannot reach the kept peer.
  if (keptPeer !== undefined) return lendFields(keptPeer)

  const certificate = certificateOf(socket)
  if (certificate === null) return null
  const chain = presentedChain(certificate, trust.knownIssuers, roots)
  const { peer, path } = verifyPeerAndPath(chain, {
    roots,
    clusterId,
    ...(trustDomain !== undefined && { trustDomain }),
    ...(isRevokedIssuer !== undefined && { isRevokedIssuer }),
    now,
    verifier: trust.verifier ?? systemVerifier,
    digest: trust.digest ?? systemDigest,
  })
  admitUntilEnd(socket, peer.notAfter, now)
  keepVerification(socket, { chain, path, peer }, callTrust)
  return lendFields(peer)
}
