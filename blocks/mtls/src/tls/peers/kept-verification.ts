// Keeps the result of each connection's last verification. That result stands in for a new verification only while the
// new one would accept the same peer: the root is still trusted, no issuer is revoked, and no certificate has expired.

import type { TLSSocket } from 'node:tls'
import { equalBytes, isYes } from '@leastwise/base'
import { type Certificate, ownCertificate } from '@leastwise/identity/certificate/certificate.ts'
import type { TrustPath } from '@leastwise/identity/verifying/path.ts'
import type { PeerIdentity, VerifyPeerOptions } from '@leastwise/identity/verifying/verify-peer.ts'

/** What one call of `peerOf` verifies against. */
export interface CallTrust extends Pick<VerifyPeerOptions, 'clusterId' | 'now' | 'roots'> {
  readonly trustDomain: VerifyPeerOptions['trustDomain'] | undefined
  readonly isRevokedIssuer: VerifyPeerOptions['isRevokedIssuer'] | undefined
  /** The application has given its own `verifier` or `digest`, which may lead to another result than ours. */
  readonly hasOwnPorts: boolean
}

/** The result of a successful verification. */
interface Proof {
  readonly chain: readonly Certificate[]
  readonly path: TrustPath
  readonly peer: PeerIdentity
}

interface Verification extends Pick<CallTrust, 'clusterId' | 'roots' | 'trustDomain'>, Omit<Proof, 'path'> {
  /** The elements of `roots` at the time of the check. An application may change its list in place. */
  readonly rootsAtCheck: readonly Certificate[]
  /** The root that has signed the peer's certificate. It is null if the result does not outlast a change of the roots. */
  readonly issuingRoot: Certificate | null
  /** The period in which all certificates of the path are valid. */
  readonly validFrom: number
  readonly validTo: number
}

const verifications = new WeakMap<TLSSocket, Verification>()

const matchesRoots = (verification: Verification, roots: readonly Certificate[]): boolean =>
  verification.roots === roots &&
  roots.length === verification.rootsAtCheck.length &&
  verification.rootsAtCheck.every((root, index) => root === roots[index])

/**
 * The other roots do not matter while the one that has signed the peer's certificate stays trusted. Without this rule,
 * the start and the end of a rotation would each verify all open connections in one turn of the event loop.
 */
const matchesIssuingRoot = ({ issuingRoot }: Verification, { roots, hasOwnPorts }: CallTrust): boolean =>
  !hasOwnPorts && issuingRoot !== null && roots.some(({ der }) => equalBytes(der, issuingRoot.der))

function mayReuse(verification: Verification, trust: CallTrust): boolean {
  const { isRevokedIssuer, now } = trust
  const isRootTrusted = matchesRoots(verification, trust.roots) || matchesIssuingRoot(verification, trust)
  const isRevoked = (issuer: Certificate): boolean => isYes('isRevokedIssuer', isRevokedIssuer?.(issuer))
  const hasRevokedIssuer = isRevokedIssuer !== undefined && verification.chain.slice(1).some(isRevoked)
  return (
    isRootTrusted &&
    !hasRevokedIssuer &&
    verification.clusterId === trust.clusterId &&
    verification.trustDomain === trust.trustDomain &&
    verification.validFrom <= now &&
    now <= verification.validTo
  )
}

/** Returns the peer of the socket's last verification, if that result still holds. */
export function findKeptPeer(socket: TLSSocket, trust: CallTrust): PeerIdentity | undefined {
  const verification = verifications.get(socket)
  if (verification === undefined) return undefined
  return mayReuse(verification, trust) ? verification.peer : undefined
}

/**
 * A longer path is verified again for other roots, because an application may withdraw an intermediate from
 * `knownIssuers`.
 */
const mayOutlastRoots = (path: TrustPath, { hasOwnPorts }: CallTrust): boolean => path.length === 1 && !hasOwnPorts

/**
 * Returns the chain in the form that each connection keeps in memory. Roots are shared, and the leaf is parsed again on
 * demand.
 */
const compactChain = (chain: readonly Certificate[]): readonly Certificate[] =>
  chain.map((certificate, index) => (index === 0 ? ownCertificate(certificate.der) : certificate))

export function keepVerification(socket: TLSSocket, { chain, path, peer }: Proof, trust: CallTrust): void {
  const { roots, clusterId, trustDomain } = trust
  const issuers = path.map(({ issuer }) => issuer)
  const [issuerOfLeaf = null] = issuers
  const validities = [peer, ...issuers]
  verifications.set(socket, {
    chain: compactChain(chain),
    roots,
    rootsAtCheck: [...roots],
    issuingRoot: mayOutlastRoots(path, trust) ? issuerOfLeaf : null,
    clusterId,
    trustDomain,
    validFrom: Math.max(...validities.map(({ notBefore }) => notBefore)),
    validTo: Math.min(...validities.map(({ notAfter }) => notAfter)),
    peer,
  })
}

/** Returns the id of the node that has proven its key on this socket. That node may be evicted. */
export const provenNodeOf = (socket: object): string | undefined => verifications.get(socket as TLSSocket)?.peer.nodeId

/** Returns the chain that `peerOf` has verified for this socket, or `null` if it has verified none. */
export const provenChainOf = (socket: TLSSocket): readonly Certificate[] | null =>
  verifications.get(socket)?.chain ?? null
