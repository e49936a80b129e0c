// Decides whether a CA certificate from elsewhere, such as a company's, may issue for a cluster. An unfit one is
// refused here, before the nodes get certificates that their peers would refuse.

import {
  ANYTHING,
  copyData,
  equalBytes,
  isVerified,
  NUMBER,
  type Rules,
  readPureOptions,
  VERIFIER,
} from '@leastwise/base'
import { type Certificate, parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import {
  authorityProblem,
  isFitIntermediate,
  isSelfIssued,
  NODE_RULES,
  rootProblem,
  SIGN_ROOT_AGAIN,
} from '@leastwise/identity/certificate/issuer-rules.ts'
import { LIST, SIGNER, TIME } from '@leastwise/identity/certificate/option-rules.ts'
import { parseTrustBundle, verifyTrustBundleRoots } from '@leastwise/identity/certificate/trust-bundle.ts'
import { isWithin } from '@leastwise/identity/certificate/validity.ts'
import { atTime, inWords } from '@leastwise/identity/duration.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { isKeyOf, keyMismatch } from '@leastwise/identity/issuing/signer-check.ts'
import type { SignatureVerifier, Signer } from '@leastwise/identity/ports.ts'
import { namesIssuer } from '@leastwise/identity/verifying/path.ts'
import { checkRootKey } from './check-root-key.ts'
import type { AuthorityRoot } from './rotation-state.ts'

/** Options of {@link importAuthority}: an existing root or intermediate, and its key. */
export interface ImportOptions {
  /** One or two certificates in PEM: the issuing certificate and, if that is an intermediate, its self-signed root. */
  readonly chain: readonly string[]
  /** The signer with the key of the issuing certificate. The key can be local, in an HSM, or in a remote service. */
  readonly signer: Signer
  /**
   * That key in PKCS #8 DER, if it should be stored with the certificate. `null` if it stays in an HSM or a service.
   */
  readonly privateKey: Uint8Array | null
  /** The current time in epoch milliseconds. */
  readonly now: number
  /**
   * The lifetime of node certificates in milliseconds. The imported certificates must stay valid for at least this
   * long.
   */
  readonly lifetimeMs: number
  readonly verifier: SignatureVerifier
}

const IMPORT_OPTIONS: Rules<ImportOptions> = {
  chain: LIST,
  signer: SIGNER,
  // `checkRootKey` checks it.
  privateKey: ANYTHING,
  now: TIME,
  lifetimeMs: NUMBER,
  verifier: VERIFIER,
}

/** A root and one intermediate. A node's chain has room for only one intermediate beside a cross-signed root. */
const MAX_IMPORTED = 2

const unfit = (problem: string, remedy = 'ask its issuer for a suitable CA certificate'): IdentityError =>
  new IdentityError('AUTHORITY_UNFIT', `the imported certificate ${problem}; ${remedy}`)

/**
 * Validates a root or an intermediate that was created elsewhere, so that a cluster can be created with it or rotated
 * to it.
 *
 * The certificate must be a CA that can issue node certificates, with a key identifier and without unknown critical
 * extensions. It must chain to a self-signed root, stay valid for the lifetime of a node certificate, and match the
 * key. Weak keys and signature algorithms are refused.
 *
 * If you import an intermediate, nodes trust its root. They then accept every certificate below that root that has the
 * format of a node certificate and this cluster's id.
 *
 * @returns The root for the command `found` or `start-rotation`.
 * @throws {@link IdentityError} `AUTHORITY_UNFIT`, `AUTHORITY_KEY_MISMATCH`, `AUTHORITY_CHAIN_INVALID` if the
 *   certificates do not form a chain, `AUTHORITY_ENDS_SOON`, `TRUST_BUNDLE_ROOT_INVALID` if the root is missing or
 *   invalid, and the codes of parsing certificates, such as `CERTIFICATE_UNSUPPORTED` for a weak key or signature.
 */
export async function importAuthority(options: ImportOptions): Promise<AuthorityRoot> {
  const checked = readPureOptions('importAuthority', options, IMPORT_OPTIONS)
  const { signer, now, lifetimeMs, verifier } = checked
  const privateKey = copyData(checked.privateKey)
  checkRootKey(privateKey)
  const givenCertificates = checked.chain.map((pem) => parseCertificate(pem))
  // A root and an intermediate are easy to tell apart, so they may come in any order.
  const givenIntermediates = givenCertificates.filter((certificate) => !isSelfIssued(certificate))
  const givenRoots = givenCertificates.filter(isSelfIssued)
  const chain = [...givenIntermediates, ...givenRoots]
  const [issuing, root = issuing] = chain
  if (issuing === undefined || root === undefined || chain.length > MAX_IMPORTED) {
    throw new IdentityError(
      'AUTHORITY_CHAIN_INVALID',
      `an import must be a root, or an intermediate and its root, not ${chain.length} certificates; pass only these`,
    )
  }
  if (root !== issuing && equalBytes(root.der, issuing.der))
    throw new IdentityError('AUTHORITY_CHAIN_INVALID', 'the imported certificate is there twice; pass it once')
  for (const [depth, certificate] of chain.entries()) checkProfile(certificate, depth)
  if (!isSelfIssued(root))
    throw new IdentityError(
      'TRUST_BUNDLE_ROOT_INVALID',
      'the imported intermediate comes without its root; put the intermediate first, then its root',
    )
  if (root !== issuing && !(await isSignedBy(issuing, root, verifier))) {
    throw new IdentityError(
      'AUTHORITY_CHAIN_INVALID',
      isSelfIssued(issuing)
        ? 'the import has two roots; pass the one whose key you have'
        : 'the imported intermediate was not signed by the root beside it; pass its own root',
    )
  }
  await verifyTrustBundleRoots(parseTrustBundle(root.pem), { verifier, now })
  if (root !== issuing && root.nameConstraints !== null)
    throw unfit('has a root with name constraints, which its leaf certificates would violate')
  for (const certificate of chain) {
    if (!isWithin(certificate, now) || certificate.notAfter - now < lifetimeMs)
      throw new IdentityError(
        'AUTHORITY_ENDS_SOON',
        `the imported certificate is valid from ${atTime(certificate.notBefore)} to ${atTime(certificate.notAfter)}, it is ${atTime(now)}, and a node certificate lives ${inWords(lifetimeMs)}; import one that lives longer, or, in a cluster that runs, shorten its node certificates first`,
      )
  }
  if (root !== issuing && !isFitIntermediate(issuing, now, NODE_RULES))
    throw unfit(
      'has extended key usages other than serverAuth and clientAuth, or a wrong critical flag on an extension',
    )
  if (!(await isKeyOf(signer, issuing, verifier))) throw keyMismatch(signer, issuing)
  const importedRoot = { certificate: root.pem, privateKey: privateKey ?? null }
  return root === issuing ? importedRoot : { ...importedRoot, intermediates: [issuing.pem] }
}

function checkProfile(certificate: Certificate, depth: number): void {
  const problem =
    authorityProblem(certificate) ?? (certificate.subjectKeyId === null ? 'has no subject key identifier' : null)
  if (problem !== null && isSelfIssued(certificate))
    throw unfit(rootProblem(certificate, {}) ?? problem, SIGN_ROOT_AGAIN)
  if (problem !== null) throw unfit(problem)
  if (certificate.pathLength !== null && certificate.pathLength < depth)
    throw unfit('has a path length constraint that forbids its intermediates')
}

async function isSignedBy(lower: Certificate, upper: Certificate, verifier: SignatureVerifier): Promise<boolean> {
  return (
    namesIssuer(lower, upper) &&
    isVerified(await verifier.verify(upper, lower.signatureAlgorithm, lower.tbs, lower.signature))
  )
}
