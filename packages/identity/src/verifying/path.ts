import { equalBytes } from '@leastwise/base'
import { type Certificate, couldSign } from '../certificate/certificate.ts'
import { isFitIntermediate, isFitRoot, isSelfIssued, type PathRules } from '../certificate/issuer-rules.ts'
import { IdentityError } from '../errors.ts'
import type { SignatureVerifier, SyncSignatureVerifier } from '../ports.ts'
import { isPermitted } from './name-constraints-match.ts'

/** One signature to check: did `issuer` sign `certificate`? */
export interface Link {
  readonly certificate: Certificate
  readonly issuer: Certificate
}

/** A way from a leaf to a root; all its signatures must hold. */
export type TrustPath = readonly Link[]

// Who verifies what came from elsewhere asks for no purposes of the issuers, and Docker's cross-signed roots name no key.
const DEFAULT_RULES: PathRules = { keyIdentifiers: 'optional' }

type Problem = 'PEER_ISSUER_UNFIT' | 'PEER_ISSUER_REVOKED'

const PROBLEMS: Readonly<Record<Problem, string>> = {
  PEER_ISSUER_UNFIT:
    'an issuer of the peer certificate may not vouch for it now; renew the issuer or present its current chain',
  PEER_ISSUER_REVOKED:
    'an issuer of the peer certificate was withdrawn; get a certificate from another manager of the cluster',
}

/**
 * The ways from the first certificate of `chain` to a root for which everything but signatures and name constraints holds, shortest first: {@link firstSigned} judges those.
 *
 * While a root rotates, a leaf may hang on the new root and, through its cross-signed twin, on the old one; and both
 * roots may bear the same name. So there may be several ways, and signatures decide.
 *
 * @throws {@link IdentityError} `PEER_UNTRUSTED` if names and key identifiers lead to no root; if they do, what stands in the shortest way: `PEER_ISSUER_REVOKED`
 * for an intermediate that was withdrawn, `PEER_ISSUER_UNFIT` for an issuer that may not vouch at `now`.
 */
export function findPaths(
  chain: readonly Certificate[],
  roots: readonly Certificate[],
  now: number,
  rules: PathRules = DEFAULT_RULES,
): readonly TrustPath[] {
  const paths: TrustPath[] = []
  const below: Link[] = []
  let problem: Problem | null = null
  for (const [index, certificate] of chain.entries()) {
    for (const issuer of roots) {
      if (!names(certificate, issuer)) continue
      const path = [...below, { certificate, issuer }]
      const found = problemOf(path, now, rules)
      if (found === null) paths.push(path)
      else problem ??= found
    }
    const upper = chain[index + 1]
    if (upper === undefined || !names(certificate, upper)) break
    below.push({ certificate, issuer: upper })
  }
  if (paths.length > 0) return paths
  if (problem !== null) throw new IdentityError(problem, PROBLEMS[problem])
  throw new IdentityError(
    'PEER_UNTRUSTED',
    'peer certificate was issued under no root of the trust bundle; present a chain that ends at a root of this cluster',
  )
}

/** Name and key identifier say that `issuer` may have signed `certificate` (RFC 5280 sections 4.2.1.1 and 6.1.3). */
export function names(certificate: Certificate, issuer: Certificate): boolean {
  if (!equalBytes(certificate.issuer.der, issuer.subject.der) || !couldSign(issuer, certificate)) return false
  const { authorityKeyId } = certificate
  return authorityKeyId === null || issuer.subjectKeyId === null || equalBytes(authorityKeyId, issuer.subjectKeyId)
}

/**
 * True for the twin of a root that another root has signed: it bears the name of its issuer, and does not count against a path length or stand under
 * constraints on names (RFC 5280 section 6.1). Further down nothing of that kind has a purpose, and a CA below an intermediate is one whatever it is called.
 */
const isTwin = (path: TrustPath, depth: number): boolean => {
  const link = path[depth]
  return depth > 0 && depth === path.length - 1 && link !== undefined && isSelfIssued(link.certificate)
}

// Table (links of a chain):
// - links | name and key identifier of the issuer, and the signature, up to a root | `PEER_UNTRUSTED`
// - revoked issuers | `isRevokedIssuer` is false for every intermediate | `PEER_ISSUER_REVOKED`
// - name constraints | critical, of known kinds; every name below is within them | `PEER_NAMES_FORBIDDEN`
/** RFC 5280 section 6.1.4, from the leaf up. */
function problemOf(path: TrustPath, now: number, rules: PathRules): Problem | null {
  const { maxIntermediates = path.length, isRevokedIssuer } = rules
  let counted = 0
  for (const [depth, { issuer }] of path.entries()) {
    if (depth > 0 && !isTwin(path, depth)) counted += 1
    const isRoot = depth === path.length - 1
    if (!(isRoot ? isFitRoot(issuer, now, rules) : isFitIntermediate(issuer, now, rules))) return 'PEER_ISSUER_UNFIT'
    if ((issuer.pathLength !== null && counted > issuer.pathLength) || counted > maxIntermediates)
      return 'PEER_ISSUER_UNFIT'
    if (!isRoot && isRevokedIssuer?.(issuer) === true) return 'PEER_ISSUER_REVOKED'
  }
  return null
}

/** The names of everything below an issuer with constraints are within them. */
const keepsNames = (path: TrustPath): boolean =>
  path.every(
    ({ issuer: { nameConstraints } }, depth) =>
      nameConstraints === null ||
      path
        .slice(0, depth + 1)
        .every(({ certificate }, index) => isTwin(path, index) || isPermitted(certificate, nameConstraints)),
  )

/**
 * The first of `paths` whose signatures all hold and whose names are within the constraints of its issuers; `null` when none is signed.
 *
 * Judged from the root down, and names last: what a certificate says costs no work before an issuer that counts has signed it. A stranger can fill a
 * chain with so many names that comparing them takes seconds.
 *
 * @throws {@link IdentityError} `PEER_NAMES_FORBIDDEN` if only names stand in the way of what is signed.
 */
export async function firstSigned(paths: readonly TrustPath[], verifier: SignatureVerifier): Promise<TrustPath | null> {
  let signed = false
  for (const path of paths) {
    let holds = true
    for (const { certificate, issuer } of path.toReversed()) {
      const { signatureAlgorithm, tbs, signature } = certificate
      holds &&= await verifier.verify(issuer, signatureAlgorithm, tbs, signature)
    }
    if (holds && keepsNames(path)) return path
    signed ||= holds
  }
  return noneOf(signed)
}

/** {@link firstSigned} with a verifier that answers at once. */
export function firstSignedSync(paths: readonly TrustPath[], verifier: SyncSignatureVerifier): TrustPath | null {
  let signed = false
  for (const path of paths) {
    const holds = path
      .toReversed()
      .every(({ certificate: { signatureAlgorithm, tbs, signature }, issuer }) =>
        verifier.verify(issuer, signatureAlgorithm, tbs, signature),
      )
    if (holds && keepsNames(path)) return path
    signed ||= holds
  }
  return noneOf(signed)
}

function noneOf(signed: boolean): null {
  if (!signed) return null
  throw new IdentityError(
    'PEER_NAMES_FORBIDDEN',
    'an issuer of the peer certificate may not give it its names; get a certificate from an issuer for this cluster, role and zone',
  )
}
