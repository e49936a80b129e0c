import { equalBytes } from '@leastwise/base'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { parseTrustBundle } from '@leastwise/identity/certificate/trust-bundle.ts'
import type { NodeTlsInfo } from '../node-description.ts'
import type { NodeCredentials } from './events.ts'

/** Whether two TLS reports are equal. */
export function isSameTlsReport(a: NodeTlsInfo | null, b: NodeTlsInfo | null): boolean {
  if (a === null || b === null) return a === b
  return (
    equalBytes(a.trustRoot, b.trustRoot) &&
    equalBytes(a.issuerSubject, b.issuerSubject) &&
    equalBytes(a.issuerPublicKey, b.issuerPublicKey)
  )
}

/**
 * Returns the TLS report of a node: its trust bundle, and the issuer of its certificate. A manager uses the report to
 * track the progress of a root rotation.
 *
 * @returns `null` when the issuer is neither in the chain nor in the bundle.
 */
export function buildTlsReport({ certificateChain, trustBundle }: NodeCredentials): NodeTlsInfo | null {
  const [leaf, ...above] = parseCertificateChain(certificateChain)
  if (leaf === undefined) return null
  const named = [...above, ...parseTrustBundle(trustBundle).roots].filter(({ subject }) =>
    equalBytes(subject.der, leaf.issuer.der),
  )
  // Several roots may have the same name. The key identifier selects the right root.
  const { authorityKeyId } = leaf
  const issuer =
    named.find(
      ({ subjectKeyId }) =>
        authorityKeyId !== null && subjectKeyId !== null && equalBytes(subjectKeyId, authorityKeyId),
    ) ?? named[0]
  if (issuer === undefined) return null
  return { trustRoot: trustBundle, issuerSubject: leaf.issuer.der, issuerPublicKey: issuer.publicKey }
}
