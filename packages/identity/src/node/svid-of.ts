import type { TLSSocket } from 'node:tls'
import { systemDigest } from '@leastwise/base/node'
import type { Certificate } from '../certificate/certificate.ts'
import { listedIssuers, noEvictions, notEvicted } from '../eviction/eviction-view.ts'
import type { HeldEvictions } from '../eviction/held-evictions.ts'
import { parseNodeSubject } from '../membership/node-identity.ts'
import type { TrustDomainRoots } from '../spiffe/federation.ts'
import { type SvidIdentity, verifySvidSync } from '../verifying/verify-svid.ts'
import { admitUntilEnd, certificateOf, type PeerTrust, presentedChain } from './peer-of.ts'
import { systemVerifier } from './signer.ts'

/** Against what the workload at the other end of a connection is verified. */
export interface SvidTrust extends Pick<PeerTrust, 'now' | 'verifier' | 'digest' | 'isRevokedIssuer' | 'knownIssuers'> {
  readonly domains: TrustDomainRoots
  /** Of the cluster whose nodes come as workloads: who is evicted there is refused, and so is what its intermediate has issued. */
  readonly evictions?: Pick<HeldEvictions, 'view'>
}

/**
 * Which workload is at the other end of a TLS connection, by its X509-SVID.
 *
 * TLS itself believes every root that it was given, for every name; give it those of all trust domains. Here the trust domain that the peer names
 * chooses among them. Both must hold. The whole chain is verified at each call, so keep the result with the connection for as long as trust is the same.
 *
 * `verifySvid` does the same for a chain. Then an authorizer decides: `inTrustDomain`, `allowSpiffeIds` or
 * `underSpiffePath`.
 *
 * **Always call `svidOf` for a connection.** TLS has to trust the roots of all trust domains at once, and cannot keep
 * them apart.
 *
 * @param socket - A connection whose handshake is complete.
 * @returns The proven identity, or `null` when the peer has shown no certificate.
 * @throws {@link IdentityError} with the codes of {@link verifySvid} and {@link parseCertificate}, `PEER_UNTRUSTED` if only TLS refuses the chain,
 * `PEER_EVICTED`, `PEER_DISCONNECTED` if the connection is gone. Destroy the socket then.
 */
export function svidOf(socket: TLSSocket, trust: SvidTrust): SvidIdentity | null {
  const { now, isRevokedIssuer, evictions } = trust
  const from = { readView: () => evictions?.view ?? noEvictions, now: () => now }
  const isListed = listedIssuers(from)
  const presented = certificateOf(socket)
  if (presented === null) return null
  const chain: readonly Certificate[] = presentedChain(presented, trust.knownIssuers)
  const identity = verifySvidSync(chain, {
    ...trust,
    verifier: trust.verifier ?? systemVerifier,
    digest: trust.digest ?? systemDigest,
    isRevokedIssuer: (issuer) => isListed(issuer) || isRevokedIssuer?.(issuer) === true,
  })
  admitUntilEnd(socket, identity.notAfter, now, 'its trust domain')
  notEvicted({ ...from, whenStale: 'pass' })({ nodeId: nodeIdOf(chain[0]), serial: identity.serial })
  return identity
}

/** Empty for a workload that is no node. */
function nodeIdOf(leaf: Certificate | undefined): string {
  try {
    return leaf === undefined ? '' : parseNodeSubject(leaf.subject).nodeId
  } catch {
    return ''
  }
}
