import { systemDigest } from '@leastwise/base/node/crypto.ts'
import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { type ClusterId, parseClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { openSigner, systemVerifier } from '@leastwise/identity/node/signer.ts'
import { type PeerIdentity, verifyPeer } from '@leastwise/identity/verifying/verify-peer.ts'
import { member } from '@leastwise/membership/membership/member-authorizer.ts'
import { trustBundleOf } from '@leastwise/membership/rotation/bundles.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import type { SignedStatement } from '../state/parts/issuer-list.ts'
import type { ManagerIdentity } from './manager-keys.ts'

/** Signs a statement with the manager's node key. */
export function signStatement(
  statement: Uint8Array,
  { privateKey, certificateChain }: ManagerIdentity,
): SignedStatement {
  return { statement, signature: openSigner(privateKey).sign(statement), chain: certificateChain ?? '' }
}

/**
 * Returns the manager of this cluster that signed the statement with a certificate that is valid now. Returns null for
 * any other signer.
 */
export async function verifySignedByManagerCertificate(
  { statement, signature, chain }: SignedStatement,
  against: { readonly trustBundle: string; readonly clusterId: ClusterId; readonly now: number },
): Promise<PeerIdentity | null> {
  try {
    const certificates = parseCertificateChain(chain)
    const { roots } = parseTrustBundle(against.trustBundle)
    const { clusterId, now } = against
    const peer = await verifyPeer(certificates, {
      roots,
      clusterId,
      now,
      verifier: systemVerifier,
      digest: systemDigest,
    })
    const leaf = certificates[0]
    return peer.role === 'manager' && leaf !== undefined && isSignatureValid(leaf, statement, signature) ? peer : null
  } catch (error) {
    if (error instanceof IdentityError) return null
    throw error
  }
}

/**
 * Like `verifySignedByManagerCertificate`, but the signer must also be a manager in `state`. The certificate alone is not enough,
 * because it shows only the role that the node had when the certificate was issued.
 */
export async function verifySignedByCurrentManager(
  record: SignedStatement,
  { authority, membership }: ClusterState,
  now: number,
): Promise<PeerIdentity | null> {
  if (authority.phase === 'unfounded') return null
  const clusterId = parseClusterId(authority.clusterId)
  const peer = await verifySignedByManagerCertificate(record, { trustBundle: trustBundleOf(authority), clusterId, now })
  try {
    if (peer !== null) member(() => membership, { digest: systemDigest })(peer)
    return peer
  } catch (error) {
    if (error instanceof IdentityError) return null
    throw error
  }
}

/**
 * Verifies the signature of a statement. Managers have P-256 keys, so a certificate with another key type is refused.
 */
const isSignatureValid = ({ keyType, publicKey }: Certificate, statement: Uint8Array, signature: Uint8Array): boolean =>
  keyType === 'p256' && systemVerifier.verify({ keyType, publicKey }, 'ecdsa-sha256', statement, signature)
