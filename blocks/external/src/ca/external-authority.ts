import {
  copyArgument,
  equalBytes,
  having,
  OBJECT,
  optional,
  type Rules,
  readOptions,
  readPureOptions,
  STRING,
  VERIFIER,
} from '@leastwise/base'
import { encodeSignatureAlgorithm, signatureAlgorithmOf } from '@leastwise/identity/certificate/algorithms.ts'
import {
  allWithFields,
  type Certificate,
  toCertificate,
  withFields,
} from '@leastwise/identity/certificate/certificate.ts'
import { type Csr, createCsr, toCsr, verifyCsr } from '@leastwise/identity/certificate/csr.ts'
import { maySign } from '@leastwise/identity/certificate/issuer-rules.ts'
import { LIST, MILLISECONDS, ROOTS, SIGNAL } from '@leastwise/identity/certificate/option-rules.ts'
import { formatPem } from '@leastwise/identity/certificate/pem.ts'
import type { Validity } from '@leastwise/identity/certificate/validity.ts'
import { explicit } from '@leastwise/identity/der/tags.ts'
import { encodeBitString, encodeElement, encodeSequence, encodeUnsigned } from '@leastwise/identity/der/writer.ts'
import { inWords } from '@leastwise/identity/duration.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import { askedValidity, type Grant } from '@leastwise/identity/issuing/grant.ts'
import type { SignatureVerifier, Signer } from '@leastwise/identity/ports.ts'
import { OPERATOR_GRANT, type OperatorGrant, operatorValidity } from '@leastwise/membership/operator/issue-operator.ts'
import { OPERATOR_UNIT } from '@leastwise/membership/operator/operator-identity.ts'
import { askInOrder, askOne, type Servers } from './ask.ts'
import { encodeCfsslRequest, encodeCrossSignRequest, encodeOperatorRequest } from './cfssl-request.ts'
import { type CfsslUrl, wantsToken } from './cfssl-url.ts'
import type { HttpPost, RequestAuthenticator } from './ports.ts'
import { type Revocation, revokeInOrder } from './revoke.ts'
import { readSigningOptions, type SigningAuthority, type SigningOptions } from './signing-authority.ts'
import { verifyCrossSigned } from './verify-cross-signed.ts'
import { verifyIssued } from './verify-issued.ts'
import { verifyIssuedOperator } from './verify-issued-operator.ts'

/** The default time limit for a request to one server of an external CA: 5 seconds, as in Docker Swarm. */
export const EXTERNAL_CA_DEADLINE_MS = 5_000

/**
 * The default name of the external CA's signing profile for operators. It equals the `OU` of an operator's certificate.
 */
export const OPERATOR_PROFILE: string = OPERATOR_UNIT

/** Options of {@link openExternalAuthority}. */
export interface ExternalAuthorityOptions {
  /** The signing endpoints, which are tried in this order. Each must sign with a key that chains to `roots`. */
  readonly urls: readonly CfsslUrl[]
  readonly http: HttpPost
  /** The roots that the cluster's nodes trust. If they change, open a new authority. */
  readonly roots: readonly Certificate[]
  /**
   * The intermediates from the external CA's signing certificate up to a root, starting with the signing certificate.
   */
  readonly intermediates?: readonly Certificate[]
  readonly verifier: SignatureVerifier
  /** Creates the token for each request. It is required for URLs that end in `/authsign`, and refused for others. */
  readonly authenticator?: RequestAuthenticator
  /** The external CA's signing profile for nodes. By default the CA uses its default profile, as in Docker Swarm. */
  readonly profile?: string
  /** The external CA's signing profile for cross-signing a root. The default is `CA`, as in Docker Swarm. */
  readonly crossSignProfile?: string
  /** The external CA's signing profile for operators. The default is `leastwise-operator`. */
  readonly operatorProfile?: string
  /** Selects the signing key, if the external CA has several. */
  readonly label?: string
  /** The time limit for each server, in milliseconds. The default is 5 seconds. */
  readonly deadlineMs?: number
}

const EXTERNAL_OPTIONS: Rules<ExternalAuthorityOptions> = {
  urls: LIST,
  http: having('post', 'an HttpPost, such as the result of httpsPost'),
  roots: ROOTS,
  intermediates: optional(LIST),
  verifier: VERIFIER,
  authenticator: optional(OBJECT),
  profile: optional(STRING),
  crossSignProfile: optional(STRING),
  operatorProfile: optional(STRING),
  label: optional(STRING),
  deadlineMs: optional(MILLISECONDS),
}

/** A {@link SigningAuthority} that asks an external CA, and checks every answer. */
export interface ExternalAuthority extends SigningAuthority {
  /**
   * Tests the configuration: every server signs a trial request, and each answer is verified.
   *
   * The certificates are real. So pass a key that you discard afterwards, and a node id that is never admitted.
   *
   * @returns The certificate from each server, in the order of `urls`.
   */
  readonly dryRun: (throwAway: Signer, grant: Grant, options: SigningOptions) => Promise<readonly Certificate[]>
  /**
   * Issues an operator's certificate with the profile {@link ExternalAuthorityOptions.operatorProfile}. The profile
   * must allow only digital signatures and TLS client authentication, and must not exceed the requested lifetime. The
   * external CA must sign with a root's key: with intermediates, the call rejects with `AUTHORITY_UNFIT`.
   */
  readonly issueOperator: (csr: Csr, grant: OperatorGrant, options: SigningOptions) => Promise<Certificate>
  /**
   * Asks the external CA to cross-sign a new root, for a root rotation.
   *
   * @param signer - The new root's key. It signs the request, and is not sent.
   */
  readonly crossSign: (root: Certificate, signer: Signer, options: SigningOptions) => Promise<Certificate>
  /**
   * Revokes a certificate at the external CA, so that the CA's own revocation lists include it. It uses the cfssl
   * endpoint `…/revoke` next to `…/sign`. The call can be repeated. It rejects with `EXTERNAL_CA_REFUSED` if the CA
   * does not know the certificate, or does not record revocations.
   */
  readonly revoke: (revocation: Revocation, options: Pick<SigningOptions, 'signal'>) => Promise<void>
}

/**
 * Creates the CSR (RFC 2986) for cross-signing a new root. It contains the root's subject and public key, which may
 * have any key type that a root can have.
 *
 * @returns The CSR in PEM.
 * @throws {@link IdentityError} `AUTHORITY_KEY_MISMATCH` if the signer does not have the root's key.
 */
export async function createCrossSignCsr(root: Certificate, signer: Signer): Promise<string> {
  if (!equalBytes(signer.publicKey, root.publicKey)) {
    throw new IdentityError(
      'AUTHORITY_KEY_MISMATCH',
      'private key does not belong to the new root; use the matching key and certificate',
    )
  }
  const version = encodeUnsigned(Uint8Array.of(0))
  const noAttributes = encodeElement(explicit(0))
  const info = encodeSequence(version, root.subject.der, root.publicKey, noAttributes)
  const signature = await signer.sign(info)
  const algorithm = encodeSignatureAlgorithm(signatureAlgorithmOf(root.keyType))
  return formatPem('CERTIFICATE REQUEST', encodeSequence(info, algorithm, encodeBitString(signature)))
}

/**
 * Creates a client for an external CA that speaks the cfssl protocol. This call sends nothing.
 *
 * Each request goes to the servers in order, until one returns a certificate. A server that is unreachable, slow or
 * busy, or that refuses, is skipped. If a certificate differs from the request, the call fails at once, because asking
 * another server would hide the fault.
 *
 * The methods reject with the signal's reason, or with an {@link IdentityError}:
 *
 * - If no server returned a certificate: an `EXTERNAL_CA_…` code. `retryable` says whether another attempt may succeed.
 * - If the certificate is refused: the code of the failed check, such as `ISSUED_KEY_MISMATCH`.
 * - Before anything is sent: `CSR_SIGNATURE_INVALID`, `LIFETIME_TOO_SHORT`, `LIFETIME_EXCEEDS_ISSUER`.
 * - For a root that cannot be cross-signed: `AUTHORITY_UNFIT`, `AUTHORITY_KEY_MISMATCH`.
 *
 * Use `parseCfsslUrl` for `urls`, `httpsPost` for `http`, and `hmacAuthenticator` for the endpoint `authsign`.
 *
 * @throws {@link IdentityError} `EXTERNAL_CA_URL_INVALID` if the URLs do not match the presence of `authenticator`.
 * @throws RangeError if there is no URL or no root, or if `deadlineMs` is not positive.
 */
export function openExternalAuthority(options: ExternalAuthorityOptions): ExternalAuthority {
  const checked = readPureOptions('openExternalAuthority', options, EXTERNAL_OPTIONS)
  // The two lists stay the application's own, so the next call does not trust a certificate that it has removed.
  const { roots, intermediates = [], verifier, profile, crossSignProfile, label } = checked
  const trustNow = () => ({ roots: allWithFields(roots), intermediates: allWithFields(intermediates), verifier })
  const servers = serversOf(checked)
  const named = label === undefined ? {} : { label }
  const forNodes = profile === undefined ? named : { ...named, profile }
  const forOperators = { ...named, profile: checked.operatorProfile ?? OPERATOR_PROFILE }
  const forRoots = crossSignProfile === undefined ? named : { ...named, profile: crossSignProfile }
  const lastEnd = Math.max(...allWithFields(roots).map(({ notAfter }) => notAfter))

  return {
    intermediates: allWithFields(intermediates),
    issue: async (csr, grant, signing) => {
      const { now, signal } = readSigningOptions('authority.issue', signing)
      grant = copyArgument(grant)
      const trust = trustNow()
      signal.throwIfAborted()
      checkEnd(askedValidity(grant, now), now, lastEnd)
      csr = toCsr(csr)
      await verifyCsr(csr, verifier)
      const answer = await askInOrder(servers, encodeCfsslRequest(csr, grant, { ...forNodes, now }), signal)
      return await verifyIssued(answer, { csr, grant, now, ...trust })
    },
    dryRun: async (throwAway, grant, signing) => {
      const { now, signal } = readSigningOptions('authority.dryRun', signing)
      grant = copyArgument(grant)
      const trust = trustNow()
      signal.throwIfAborted()
      checkEnd(askedValidity(grant, now), now, lastEnd)
      const csr = await createCsr(throwAway)
      const request = encodeCfsslRequest(csr, grant, { ...forNodes, now })
      const issued: Certificate[] = []
      for (const url of servers.urls) {
        const answer = await askOne(servers, url, request, signal)
        issued.push(await verifyIssued(answer, { csr, grant, now, ...trust }))
      }
      return issued
    },
    issueOperator: async (csr, grant, signing) => {
      const { now, signal } = readSigningOptions('authority.issueOperator', signing)
      grant = readOptions('authority.issueOperator: grant', grant, OPERATOR_GRANT)
      const trust = trustNow()
      signal.throwIfAborted()
      if (intermediates.length > 0) {
        throw new IdentityError(
          'AUTHORITY_UNFIT',
          'only a root can issue operator certificates, and this external CA signs with an intermediate; issue them with the root of the cluster',
        )
      }
      checkEnd(operatorValidity(grant, now), now, lastEnd)
      csr = toCsr(csr)
      await verifyCsr(csr, verifier)
      const answer = await askInOrder(servers, encodeOperatorRequest(csr, grant, { ...forOperators, now }), signal)
      return await verifyIssuedOperator(answer, { csr, grant, now, roots: trust.roots, verifier })
    },
    crossSign: async (root, signer, signing) => {
      const { now, signal } = readSigningOptions('authority.crossSign', signing)
      signal.throwIfAborted()
      root = toCertificate(root)
      const trust = trustNow()
      checkRoot(root, trust.roots)
      const request = encodeCrossSignRequest(root, await createCrossSignCsr(root, signer), forRoots)
      const answer = await askInOrder(servers, request, signal)
      return await verifyCrossSigned(answer, { root, now, ...trust })
    },
    revoke: async (revocation, revoking) => {
      const { signal } = readPureOptions('authority.revoke', revoking, { signal: SIGNAL })
      const issuer = intermediates[0] ?? roots[0]
      if (issuer !== undefined) await revokeInOrder(servers, revocation, withFields(issuer), signal)
    },
  }
}

function serversOf({ urls, http, roots, authenticator, deadlineMs }: ExternalAuthorityOptions): Servers {
  const deadline = deadlineMs ?? EXTERNAL_CA_DEADLINE_MS
  if (urls.length === 0 || roots.length === 0)
    throw new RangeError('an external CA needs at least one URL and one root')
  if (!(deadline > 0)) throw new RangeError('deadlineMs must be above zero')
  // An authenticator that a URL would silently ignore is refused, like a missing authenticator.
  if (urls.some((url) => wantsToken(url) !== (authenticator !== undefined))) {
    throw new IdentityError(
      'EXTERNAL_CA_URL_INVALID',
      'a URL that ends in /authsign needs a token key, and other URLs take none; pass both or neither',
    )
  }
  return { urls: [...urls], http, authenticator: authenticator ?? null, deadlineMs: deadline }
}

function checkEnd({ notAfter }: Validity, now: number, lastEnd: number): void {
  if (notAfter > lastEnd) {
    throw new IdentityError(
      'LIFETIME_EXCEEDS_ISSUER',
      `certificate would outlive every root, the last of which expires in ${inWords(lastEnd - now)}; request a shorter lifetime, or renew the root`,
    )
  }
}

function checkRoot(root: Certificate, roots: readonly Certificate[]): void {
  const fit = root.isCa && maySign(root) && root.subjectKeyId !== null
  const apart = roots.every(({ subject }) => !equalBytes(subject.der, root.subject.der))
  if (!fit || !apart) {
    throw new IdentityError(
      'AUTHORITY_UNFIT',
      'the new root may not sign certificates, or has the subject of an old root; create a CA certificate with a new subject',
    )
  }
}
