// Verifies the SPIFFE certificate (X509-SVID) of a TLS peer, which may belong to another trust domain.

import type { TLSSocket } from 'node:tls'
import {
  DIGEST,
  FUNCTION,
  limit,
  NOW,
  type Now,
  OBJECT,
  optional,
  type Rules,
  readNow,
  readPureOptions,
  VERIFIER,
} from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseNodeSubject } from '@leastwise/identity/certificate/names/node-identity.ts'
import { systemVerifier } from '@leastwise/identity/node/signer.ts'
import type { TrustDomainRoots } from '@leastwise/identity/services/federation/federation.ts'
import { type SvidIdentity, verifySvidSync } from '@leastwise/identity/services/verify-svid.ts'
import { heldView, listedIssuers, notEvicted } from '@leastwise/membership/eviction/eviction-view.ts'
import type { HeldEvictions } from '@leastwise/membership/eviction/held-evictions.ts'
import { EVICTIONS } from '../connections/tls-rules.ts'
import { admitUntilEnd, certificateOf, type PeerTrust, presentedChain } from './peer-of.ts'

/** Options of {@link svidOf}: the roots of each trust domain, and the time for verifying a connection's peer. */
export interface SvidTrust extends Pick<PeerTrust, 'now' | 'verifier' | 'digest' | 'isRevokedIssuer' | 'knownIssuers'> {
  readonly domains: TrustDomainRoots
  /**
   * The evictions of the cluster whose nodes connect as workloads. Evicted nodes are refused, and so are certificates
   * from the intermediates of evicted managers.
   */
  readonly evictions?: Pick<HeldEvictions, 'view'>
}

const SVID_TRUST_RULES: Rules<SvidTrust> = {
  domains: OBJECT,
  now: NOW,
  verifier: optional(VERIFIER),
  digest: optional(DIGEST),
  isRevokedIssuer: limit(FUNCTION),
  knownIssuers: optional(FUNCTION),
  evictions: limit(EVICTIONS),
}

/**
 * Verifies the X509-SVID of the workload at the other end of a TLS connection, and returns its SPIFFE identity.
 *
 * **Always call `svidOf` for a connection.** TLS has to be given the roots of all trust domains, and accepts any of
 * them for any name. This function accepts only the roots of the trust domain in the peer's SPIFFE ID. Both checks must
 * pass. The whole chain is verified at each call, so keep the result with the connection until the roots change.
 *
 * `verifySvid` does the same for a chain without a connection. Afterwards, use an authorizer: `inTrustDomain`,
 * `allowSpiffeIds` or `underSpiffePath`.
 *
 * @param socket - A connection with a completed handshake.
 * @returns The verified identity, or `null` if the peer has presented no certificate.
 * @throws {@link IdentityError} with the codes of {@link verifySvid} and {@link parseCertificate}, `PEER_UNTRUSTED` if
 *   only TLS refuses the chain, `PEER_EVICTED`, `PEER_DISCONNECTED` if the connection has closed. Destroy the socket
 *   after an error.
 *
 * @example
 * ```ts
 * import { createPrivateKey } from 'node:crypto'
 * import { once } from 'node:events'
 * import { connect, createServer } from 'node:tls'
 * import { createCsr, federatedRoots, federationOf, issueCertificate } from 'leastwise/identity'
 * import { openAuthority, parseClusterId, parseNodeId, parseTrustDomain, selfSignedRoot } from 'leastwise/identity'
 * import { createNodeKey, exportPrivateKey, svidOf } from 'leastwise/identity/node'
 * import { systemDigest, systemRandom, systemVerifier } from 'leastwise/identity/node'
 * import { parseSpiffeId } from 'leastwise/identity/parts'
 *
 * // Make an X509-SVID for a server. A real server gets it from its cluster.
 * const trustDomain = parseTrustDomain('prod.example')
 * const ports = { now: () => Date.now(), random: systemRandom, digest: systemDigest, verifier: systemVerifier }
 * const rootKey = createNodeKey()
 * const serverKey = createNodeKey()
 * const root = await selfSignedRoot(rootKey, { ...ports, trustDomain })
 * const authority = await openAuthority({ certificate: root, signer: rootKey }, ports)
 * const spiffeId = parseSpiffeId('spiffe://prod.example/web')
 * const clusterId = parseClusterId('vfgkpn7tce3c9wfgy2q6c6l99')
 * const nodeId = parseNodeId('zzgzrbtkkntr2qw5vkdr57omt')
 * const grant = { clusterId, nodeId, spiffeId, role: 'worker', lifetimeMs: 3_600_000 } as const
 * const svid = await issueCertificate(authority, await createCsr(serverKey), grant, ports)
 * const key = createPrivateKey({ key: Buffer.from(exportPrivateKey(serverKey)), format: 'der', type: 'pkcs8' })
 * const server = createServer({ cert: svid.pem, key: key.export({ format: 'pem', type: 'pkcs8' }) })
 * await once(server.listen(0, '127.0.0.1'), 'listening')
 *
 * // Connect to it. An SVID has no host name, so `svidOf` replaces that check.
 * const domains = federatedRoots({ trustDomain, roots: [root] }, federationOf(trustDomain).initial)
 * const { port } = server.address() as { port: number }
 * const socket = connect({ host: '127.0.0.1', port, ca: root.pem, checkServerIdentity: () => undefined })
 * await once(socket, 'secureConnect')
 * assert.equal(svidOf(socket, { domains, now: () => Date.now() })?.spiffeId, spiffeId)
 * socket.end()
 * server.close()
 * ```
 */
export function svidOf(socket: TLSSocket, trust: Omit<SvidTrust, 'now'> & { readonly now: Now }): SvidIdentity | null {
  const options = readPureOptions('svidOf', trust, SVID_TRUST_RULES)
  const { domains, verifier = systemVerifier, digest = systemDigest, isRevokedIssuer, evictions } = options
  const now = readNow(options)
  const evictionSource = { readView: () => heldView(evictions), now: () => now }
  const isEvictedIssuer = listedIssuers(evictionSource)
  const presented = certificateOf(socket)
  if (presented === null) return null
  const chain: readonly Certificate[] = presentedChain(presented, options.knownIssuers)
  const identity = verifySvidSync(chain, {
    domains,
    now,
    verifier,
    digest,
    isRevokedIssuer: (issuer) => isEvictedIssuer(issuer) || (isRevokedIssuer?.(issuer) ?? false),
  })
  // This throws unless TLS has accepted the chain too. It also closes the connection when the certificate expires.
  admitUntilEnd(socket, identity.notAfter, now, 'its trust domain')
  // With `pass`, an expired eviction list still refuses the nodes that it names, and no other peer.
  const throwIfEvicted = notEvicted({ ...evictionSource, whenStale: 'pass' })
  throwIfEvicted({ nodeId: nodeIdOf(chain[0]), serial: identity.serial })
  return identity
}

/** Returns the node id in the certificate, or an empty string if the workload is not a node. */
function nodeIdOf(leaf: Certificate | undefined): string {
  try {
    return leaf === undefined ? '' : parseNodeSubject(leaf.subject).nodeId
  } catch {
    return ''
  }
}
