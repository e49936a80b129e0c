import { equalBytes } from '@leastwise/base'
import { formatCertificateChain, parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { type ClusterId, parseNodeSubject } from '@leastwise/identity/certificate/names/node-identity.ts'
import {
  parseTrustBundle,
  type TrustBundle,
  verifyTrustBundleRoots,
} from '@leastwise/identity/certificate/trust-bundle.ts'
import type { SignatureVerifier } from '@leastwise/identity/ports.ts'
import { verifyPeer } from '@leastwise/identity/verifying/verify-peer.ts'
import { SwarmError } from '../errors.ts'
import type { NodeRole } from '../node-description.ts'
import type { NodeCredentials } from './events.ts'

/** The properties that a node expects of its new certificate. */
export interface ExpectedCertificateFields {
  /** The public key of the certificate request, as SubjectPublicKeyInfo in DER. */
  readonly publicKey: Uint8Array
  readonly nodeId: string
  readonly bundle: TrustBundle
  /**
   * The expected cluster id; `null` accepts any cluster. A joining node learns its cluster id from its first
   * certificate.
   */
  readonly clusterId: string | null
  readonly role: NodeRole | null
  /** The current time, in epoch milliseconds. */
  readonly now: number
  readonly verifier: SignatureVerifier
}

/** A certificate that has passed validation. */
export type AcceptedCertificate = Omit<NodeCredentials, 'privateKey' | 'trustBundle'>

const unacceptableCertificateError = (why: string, cause?: unknown): SwarmError =>
  new SwarmError('CERTIFICATE_UNACCEPTABLE', `the certificate from the manager ${why}; join through another manager`, {
    cause,
  })

/**
 * Validates the certificate that a manager has issued. It must chain to the trust bundle, and have the expected key,
 * node id, cluster and role. With any other certificate, the node would use another node's name or could not connect.
 *
 * @throws {@link SwarmError} `CERTIFICATE_UNACCEPTABLE`
 */
export async function validateIssuedCertificate(
  pem: Uint8Array,
  expected: ExpectedCertificateFields,
): Promise<AcceptedCertificate> {
  const { bundle, now, verifier } = expected
  let chain: ReturnType<typeof parseCertificateChain>
  let peer: Awaited<ReturnType<typeof verifyPeer>>
  try {
    chain = parseCertificateChain(pem)
    const leaf = chain[0]
    if (leaf === undefined) throw unacceptableCertificateError('is missing')
    const clusterId = (expected.clusterId ?? parseNodeSubject(leaf.subject).clusterId) as ClusterId
    peer = await verifyPeer(chain, { roots: bundle.roots, now, clusterId, verifier })
    if (!equalBytes(leaf.publicKey, expected.publicKey)) throw unacceptableCertificateError('is for another key')
  } catch (error) {
    throw error instanceof SwarmError ? error : unacceptableCertificateError('does not verify', error)
  }
  if (peer.nodeId !== expected.nodeId) throw unacceptableCertificateError('is for another node')
  if (expected.role !== null && peer.role !== expected.role) throw unacceptableCertificateError('is for another role')
  return {
    nodeId: peer.nodeId,
    clusterId: peer.clusterId,
    role: peer.role,
    certificateChain: formatCertificateChain(chain),
    notBefore: peer.notBefore,
    notAfter: peer.notAfter,
  }
}

/**
 * Validates a trust bundle that a manager has sent. Every root must be valid, and the node's own certificate must chain
 * to one of the roots. A manager can thus add roots, but cannot replace the current roots with unrelated roots.
 *
 * @throws {@link SwarmError} `TRUST_BUNDLE_UNRELATED`
 */
export async function validateReceivedTrustBundle(
  pem: Uint8Array,
  credentials: NodeCredentials,
  { now, verifier }: { readonly now: number; readonly verifier: SignatureVerifier },
): Promise<NodeCredentials> {
  try {
    const bundle = parseTrustBundle(pem)
    await verifyTrustBundleRoots(bundle, { now, verifier })
    const chain = parseCertificateChain(credentials.certificateChain)
    await verifyPeer(chain, { roots: bundle.roots, now, clusterId: credentials.clusterId, verifier })
    return { ...credentials, trustBundle: bundle.pem }
  } catch (error) {
    throw new SwarmError(
      'TRUST_BUNDLE_UNRELATED',
      'pushed trust bundle does not verify the certificate of this node, the old one stays',
      { cause: error },
    )
  }
}
