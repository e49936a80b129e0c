import { type Certificate, toCertificates } from '@leastwise/identity/certificate/certificate.ts'
import { NODE_RULES } from '@leastwise/identity/certificate/issuer-rules.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { SignatureVerifier } from '@leastwise/identity/ports.ts'
import { findPaths, firstSigned, type TrustPath } from '@leastwise/identity/verifying/path.ts'

/** The roots and intermediates against which a certificate from an external CA is verified. */
export interface Vouchers {
  /** The roots that every peer trusts. */
  readonly roots: readonly Certificate[]
  /**
   * The intermediates from the external CA's signing certificate up to a root, starting with the signing certificate.
   * Nodes present them after their own certificate.
   */
  readonly intermediates?: readonly Certificate[]
  /** The current time in epoch milliseconds. */
  readonly now: number
  readonly verifier: SignatureVerifier
}

/**
 * Verifies that a certificate chains to one of the roots, under the rules that peers apply to issuers. The certificate
 * must not expire after any of its issuers.
 *
 * @returns The issuers, with the root last.
 * @throws {@link IdentityError} `ISSUED_ISSUER_UNTRUSTED` if it has no valid chain at `now`, `ISSUED_LIFETIME_MISMATCH`
 *   if it expires after an issuer.
 */
export async function verifyVouched(certificate: Certificate, vouchers: Vouchers): Promise<readonly Certificate[]> {
  const { roots, intermediates = [], now, verifier } = vouchers
  const chain = [certificate, ...toCertificates(intermediates)]
  let path: TrustPath | null
  let outlives = false
  try {
    const paths = findPaths(chain, roots, now, NODE_RULES)
    const lasting = paths.filter((links) => links.every(({ issuer }) => certificate.notAfter <= issuer.notAfter))
    path = await firstSigned(lasting, verifier)
    outlives = path === null && (await firstSigned(paths, verifier)) !== null
  } catch (cause) {
    // A `TypeError` is a mistake of the caller or its verifier, and says nothing about the certificate.
    throw cause instanceof TypeError ? cause : untrusted({ cause })
  }
  if (path !== null) return path.map(({ issuer }) => issuer)
  if (!outlives) throw untrusted()
  throw new IdentityError(
    'ISSUED_LIFETIME_MISMATCH',
    'certificate of the external CA outlives its issuer; shorten the lifetime in its profile, or renew the issuer',
  )
}

const untrusted = (options?: ErrorOptions): IdentityError =>
  new IdentityError(
    'ISSUED_ISSUER_UNTRUSTED',
    'certificate of the external CA does not chain to a root of this cluster; point to the CA that holds its key, or give openCa the signing intermediate as external.intermediates',
    options,
  )
