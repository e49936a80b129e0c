// Reads and checks a trust bundle, the list of a cluster's roots. A bundle is accepted whole or not at all. These
// checks say that the roots are usable, and not that they are the right ones: the digest in a join token proves that.

import { equalBytes, isVerified, readPureOptions, VERIFIER } from '@leastwise/base'
import type { Refusal } from '../der/reader.ts'
import { atTime } from '../duration.ts'
import { IdentityError } from '../errors.ts'
import type { SignatureVerifier } from '../ports.ts'
import { type Certificate, couldSign, MAX_CERTIFICATE_BYTES, readCertificate, toCertificates } from './certificate.ts'
import { isSelfIssued, rootProblem, SIGN_ROOT_AGAIN } from './issuer-rules.ts'
import { TIME } from './option-rules.ts'
import { parsePem, pemBytes } from './pem.ts'
import { parseGiven } from './pem-file.ts'
import { isWithin } from './validity.ts'

/** The root certificates that a cluster trusts, parsed and as PEM. */
export interface TrustBundle {
  /** The exact bytes that were parsed. Join tokens contain the digest of these bytes. */
  readonly pem: Uint8Array<ArrayBuffer>
  /** One to 16 certificates, in the order of the bundle. */
  readonly roots: readonly Certificate[]
}

/** A cluster has one root, and two during a rotation. Each root is a candidate that every verification has to try. */
// Limit: roots of a trust bundle. Beyond it: `TRUST_BUNDLE_TOO_LARGE`.
export const MAX_TRUST_BUNDLE_ROOTS = 16
/** The maximum size of a trust bundle in PEM. It allows 16 roots with RSA keys of 8192 bits. */
// Limit: trust bundle. Beyond it: `TRUST_BUNDLE_TOO_LARGE`.
export const MAX_TRUST_BUNDLE_BYTES: number = 64 * 1024

const REFUSAL: Refusal = { code: 'TRUST_BUNDLE_MALFORMED', document: 'trust bundle' }

/** The strict parser. `certificate/parse-files.ts` has the public one, and explains both. */
export function parseTrustBundle(pem: string | Uint8Array): TrustBundle {
  if (pem.length > MAX_TRUST_BUNDLE_BYTES) throw tooLarge()
  const bytes = Uint8Array.from(pemBytes(pem))
  const blocks = parsePem('CERTIFICATE', bytes, REFUSAL)
  if (blocks.length > MAX_TRUST_BUNDLE_ROOTS) throw tooLarge()
  const roots = blocks.map((der, index) => {
    if (der.length > MAX_CERTIFICATE_BYTES)
      throw new IdentityError(
        'CERTIFICATE_TOO_LARGE',
        `certificate of a trust bundle is larger than ${MAX_CERTIFICATE_BYTES} bytes; use a smaller root`,
      )
    if (blocks.findIndex((otherDer) => equalBytes(otherDer, der)) !== index) {
      throw new IdentityError('TRUST_BUNDLE_MALFORMED', 'trust bundle holds a certificate twice; send each root once')
    }
    return readCertificate(der)
  })
  return { pem: bytes, roots }
}

const tooLarge = (): IdentityError =>
  new IdentityError(
    'TRUST_BUNDLE_TOO_LARGE',
    `trust bundle is larger than ${MAX_TRUST_BUNDLE_BYTES} bytes or ${MAX_TRUST_BUNDLE_ROOTS} roots; send only the roots in use`,
  )

/**
 * Verifies that every certificate of a bundle is a valid root. Each must be self-signed, allowed to sign certificates,
 * valid at `now`, and free of unknown critical extensions. It must also meet the other rules of {@link verifyPeer} for
 * roots.
 *
 * One invalid certificate fails the whole bundle. If it were skipped, different nodes could end up trusting different
 * roots.
 *
 * @throws {@link IdentityError} `TRUST_BUNDLE_ROOT_INVALID` if a certificate is not a valid root.
 */
export async function verifyTrustBundleRoots(
  bundle: TrustBundle,
  options: { readonly verifier: SignatureVerifier; readonly now: number },
): Promise<void> {
  const rules = { verifier: VERIFIER, now: TIME }
  const { verifier, now } = readPureOptions('verifyTrustBundleRoots', options, rules)
  const givenRoots = bundle.roots.slice()
  const roots = toCertificates(givenRoots)
  // A join token vouches for `pem`. So a bundle that comes as an object must have no other roots.
  const { pem } = bundle as Partial<TrustBundle>
  const isFromOwnParser = roots === givenRoots
  const rootsInPem =
    isFromOwnParser || pem === undefined ? roots : parseGiven('root certificate', parseTrustBundle, pem).roots
  for (const [index, root] of roots.entries()) {
    const refused = (problem: string, remedy = 'send self-signed CA certificates that are valid now'): IdentityError =>
      new IdentityError(
        'TRUST_BUNDLE_ROOT_INVALID',
        `root ${index + 1} of ${roots.length} in the trust bundle ${problem}; ${remedy}`,
      )
    if (rootsInPem !== roots && !rootsInPem.some(({ der }) => equalBytes(der, root.der)))
      throw refused('is not in its pem', 'send the pem, and parse that')
    const problem = rootProblem(root, { keyIdentifiers: 'optional' })
    if (problem !== null) throw refused(problem, isSelfIssued(root) ? SIGN_ROOT_AGAIN : undefined)
    if (!isWithin(root, now))
      throw refused(
        `is valid from ${atTime(root.notBefore)} to ${atTime(root.notAfter)}, and it is ${atTime(now)}`,
        now < root.notBefore
          ? 'check the clock of this machine first; if it is right, the root was made while a clock was ahead, so rotate the root and use a new join token'
          : 'check the clock of this machine first, and then whether the root has expired',
      )
    const isOwnIssuer = isSelfIssued(root) && couldSign(root, root)
    if (!isOwnIssuer || !isVerified(await verifier.verify(root, root.signatureAlgorithm, root.tbs, root.signature))) {
      throw refused('is not signed by its own key')
    }
  }
}
