import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'
import { equalBytes } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node'
import { type Certificate, ownCertificate, parseCertificate } from '../certificate/certificate.ts'
import { IdentityError } from '../errors.ts'
import type { ClusterId } from '../membership/node-identity.ts'
import type { SyncSignatureVerifier } from '../ports.ts'
import type { TrustDomain } from '../spiffe/spiffe-id.ts'
import { type PeerIdentity, type VerifyPeerOptions, verifyPeerSync } from '../verifying/verify.ts'
import { issuersAbove } from './issuers-above.ts'
import { systemVerifier } from './signer.ts'
import { clockAt, endWithCertificate } from './tls/end-with-certificate.ts'
import { shownBy } from './tls/shown-by.ts'

/** Against what the peer of a connection is verified. */
export interface PeerTrust extends Omit<VerifyPeerOptions, 'verifier'> {
  /** The trusted roots. Pass the same array for as long as trust stays the same: another array is another epoch of trust. */
  readonly roots: readonly Certificate[]
  readonly verifier?: SyncSignatureVerifier
  /** True for an issuing intermediate that was withdrawn; see {@link VerifyPeerOptions}. It is asked at each call, also of what was proven before. */
  readonly isRevokedIssuer?: (issuer: Certificate) => boolean
  /**
   * Intermediates and cross-signed roots that are known here, such as those that this cluster has issued. Some versions
   * of Node tell a server nothing of a client's chain but its first certificate; the others are taken from here then.
   * They are not trusted by themselves.
   */
  readonly knownIssuers?: (leaf: Certificate) => readonly Certificate[]
}

interface Bound {
  readonly chain: readonly Certificate[]
  readonly roots: readonly Certificate[]
  readonly clusterId: ClusterId
  readonly trustDomain: TrustDomain | undefined
  readonly from: number
  readonly to: number
  readonly peer: PeerIdentity
}

const bound = new WeakMap<TLSSocket, Bound>()

/** Leaf, two intermediates and the root, which TLS adds; what comes after belongs to no chain of ours. */
const MAX_PRESENTED = 4

/** The chain as it was presented, leaf first; see {@link PeerTrust.knownIssuers}. */
export function presentedChain(
  first: DetailedPeerCertificate,
  knownIssuers: PeerTrust['knownIssuers'] = () => [],
): readonly Certificate[] {
  const chain: Certificate[] = []
  const seen = new Set<object>()
  // A root is its own issuer.
  for (let at: DetailedPeerCertificate | undefined = first; at !== undefined && !seen.has(at); at = issuerOf(at)) {
    if (chain.length === MAX_PRESENTED) {
      throw new IdentityError(
        'PEER_CHAIN_INVALID',
        'peer presents more certificates than a chain of this cluster has; present the chain that was issued',
      )
    }
    seen.add(at)
    chain.push(parseCertificate(at.raw))
  }
  const [leaf] = chain
  return leaf === undefined || chain.length > 1 ? chain : [leaf, ...issuersAbove(leaf, knownIssuers(leaf))]
}

/** Absent at the end of an incomplete chain, whatever the types say. */
const issuerOf = (certificate: DetailedPeerCertificate): DetailedPeerCertificate | undefined =>
  certificate.issuerCertificate

/** `null` without a certificate: Node gives an empty object then, and nothing at all once the connection is gone. */
export function certificateOf(socket: TLSSocket): DetailedPeerCertificate | null {
  const certificate = shownBy(socket)
  if (certificate === null || certificate === undefined) {
    throw new IdentityError(
      'PEER_DISCONNECTED',
      'the connection is closed, so who was there cannot be asked any more; drop it',
    )
  }
  return 'raw' in certificate ? (certificate as DetailedPeerCertificate) : null
}

/**
 * The last step for a peer whose chain was proven: TLS has to vouch for it as well, and the connection ends with its certificate.
 *
 * @throws {@link IdentityError} `PEER_UNTRUSTED`.
 */
export function admitUntilEnd(socket: TLSSocket, notAfter: number, now: number, whose = 'this cluster'): void {
  if (!socket.authorized) {
    throw new IdentityError(
      'PEER_UNTRUSTED',
      `TLS does not vouch for the certificate of the peer; connect again with a chain to a root of ${whose}`,
    )
  }
  endWithCertificate(socket, notAfter, clockAt(now))
}

/** The chain with which {@link peerOf} has proven who is there. */
export const provenChainOf = (socket: TLSSocket): readonly Certificate[] | null => bound.get(socket)?.chain ?? null

/**
 * Returns the chain in the form that each connection keeps in memory. Roots are shared, and the leaf is parsed again on
 * demand.
 */
const keptOf = (chain: readonly Certificate[], roots: readonly Certificate[]): readonly Certificate[] =>
  chain.map((one, at) =>
    at === 0 ? ownCertificate(one.der) : (roots.find(({ der }) => equalBytes(der, one.der)) ?? one),
  )

/**
 * Who is at the other end of a TLS connection.
 *
 * Both our own verification of the presented chain and that of TLS must hold. What was proven is bound to the socket, and is given again without
 * work as long as trust is the same and the certificates are valid; a changed trust is seen at the next call. When the certificate ends, so does the connection.
 * Whether the peer may do something is for an {@link Authorizer}.
 *
 * Node 24.21 shows a server only the client's own certificate. Pass `knownIssuers` to `peerOf`, `svidOf` and
 * `createPeerGate`; `issuersOf` gives those of an authority.
 *
 * @param socket - A connection whose handshake is complete, of a server made with {@link serverContextOptions} or of a client.
 * @returns The proven identity, or `null` when the peer has shown no certificate.
 * @throws {@link IdentityError} with the codes of {@link verifyPeer} and {@link parseCertificate}, `PEER_UNTRUSTED` if only TLS refuses the chain,
 * `PEER_DISCONNECTED` if the connection is gone. Destroy the socket then.
 */
export function peerOf(socket: TLSSocket, trust: PeerTrust): PeerIdentity | null {
  const { roots, clusterId, trustDomain, now, isRevokedIssuer } = trust
  const known = bound.get(socket)
  const same = known?.roots === roots && known.clusterId === clusterId && known.trustDomain === trustDomain
  const withdrawn = isRevokedIssuer !== undefined && known?.chain.slice(1).some(isRevokedIssuer) === true
  if (same && !withdrawn && known.from <= now && now <= known.to) return known.peer

  const certificate = certificateOf(socket)
  if (certificate === null) return null
  const chain = presentedChain(certificate, trust.knownIssuers)
  const peer = verifyPeerSync(chain, {
    ...trust,
    verifier: trust.verifier ?? systemVerifier,
    digest: trust.digest ?? systemDigest,
  })
  admitUntilEnd(socket, peer.notAfter, now)
  const all = [...chain, ...roots]
  const from = Math.max(...all.map(({ notBefore }) => notBefore))
  const to = Math.min(...all.map(({ notAfter }) => notAfter))
  bound.set(socket, { chain: keptOf(chain, roots), roots, clusterId, trustDomain, from, to, peer })
  return peer
}
