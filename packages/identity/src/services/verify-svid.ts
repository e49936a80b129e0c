import { DIGEST, FUNCTION, having, limit, optional, type Rules, readPureOptions, VERIFIER } from '@leastwise/base'
import { type Certificate, toCertificate } from '../certificate/certificate.ts'
import { CLIENT_AUTH, SERVER_AUTH } from '../certificate/extensions.ts'
import type { PathRules } from '../certificate/issuer-rules.ts'
import { type SpiffeId, type TrustDomain, trustDomainOf } from '../certificate/names/spiffe-id.ts'
import { TIME } from '../certificate/option-rules.ts'
import type { Validity } from '../certificate/validity.ts'
import { IdentityError } from '../errors.ts'
import type { SyncSignatureVerifier } from '../ports.ts'
import { firstSigned, firstSignedSync, type TrustPath } from '../verifying/path.ts'
import { mayVouchFor, spiffeIdOfLeaf } from '../verifying/spiffe-rule.ts'
import { checkTime, preparePath, provenBy, provenPath } from '../verifying/verify-path.ts'
import type { VerifyPeerOptions } from '../verifying/verify-peer.ts'
import type { TrustDomainRoots } from './federation/federation.ts'

/** The identity of a workload, read from a verified X509-SVID. */
export interface SvidIdentity extends Validity {
  readonly spiffeId: SpiffeId
  readonly trustDomain: TrustDomain
  /** The certificate's serial number in lower-case hexadecimal. */
  readonly serial: string
  /** The SHA-256 of the certificate in lower-case hex. It is present if the option `digest` was given. */
  readonly fingerprint?: string
}

/** Options of {@link verifySvid}. */
export interface VerifySvidOptions extends Pick<VerifyPeerOptions, 'now' | 'verifier' | 'digest' | 'isRevokedIssuer'> {
  readonly domains: TrustDomainRoots
}

const SVID_OPTIONS: Rules<VerifySvidOptions> = {
  domains: having('rootsOf', 'a result of federatedRoots'),
  now: TIME,
  verifier: VERIFIER,
  digest: optional(DIGEST),
  isRevokedIssuer: limit(FUNCTION),
}

/** Options of {@link verifySvidSync}. The verifier must be synchronous. */
export interface SyncVerifySvidOptions extends VerifySvidOptions {
  readonly verifier: SyncSignatureVerifier
}

/**
 * Verifies an X509-SVID, and returns the workload's identity. The chain has the leaf first, followed by up to two
 * intermediates, and may end with the root.
 *
 * Only the roots of the trust domain in the leaf's SPIFFE ID are used. So a root of one trust domain cannot issue
 * identities in another. The leaf must have exactly one URI, which is a SPIFFE ID with a path. It must not be a CA,
 * must allow digital signatures but not signing certificates or CRLs, and must be for TLS servers and clients. If an
 * issuer has a SPIFFE ID, it must be that of the trust domain. All rules of {@link verifyPath} also apply.
 *
 * The function rejects with one of these codes:
 *
 * - `PEER_CHAIN_INVALID`: The chain is empty or too long.
 * - `PEER_PROFILE_INVALID`: The leaf is not an SVID for TLS.
 * - `PEER_SPIFFE_ID_INVALID`: The leaf does not have exactly one SPIFFE ID of a workload.
 * - `PEER_WRONG_TRUST_DOMAIN`: The trust domain is not trusted.
 * - `PEER_UNTRUSTED`: The chain leads to no root of that trust domain.
 * - `PEER_ISSUER_UNFIT`: An issuer is not a valid CA now, or belongs to another trust domain.
 * - `PEER_ISSUER_REVOKED`, `PEER_NAMES_INVALID`, `PEER_NAMES_FORBIDDEN`: As in {@link verifyPath}.
 * - `PEER_NOT_YET_VALID`, `PEER_EXPIRED`: `now` is before `notBefore` or after `notAfter`.
 *
 * @throws {@link IdentityError} with one of the codes above.
 * @see X509-SVID section 5
 */
export async function verifySvid(chain: readonly Certificate[], options: VerifySvidOptions): Promise<SvidIdentity> {
  const checked = readPureOptions('verifySvid', options, SVID_OPTIONS)
  const prepared = prepare(chain, checked)
  return conclude(prepared, await firstSigned(prepared.paths, checked.verifier), checked)
}

/**
 * The synchronous form of {@link verifySvid}.
 *
 * @throws {@link IdentityError} with the codes of {@link verifySvid}.
 */
export function verifySvidSync(chain: readonly Certificate[], options: SyncVerifySvidOptions): SvidIdentity {
  const checked = readPureOptions('verifySvidSync', options, SVID_OPTIONS)
  const prepared = prepare(chain, checked)
  return conclude(prepared, firstSignedSync(prepared.paths, checked.verifier), checked)
}

interface Prepared {
  readonly leaf: Certificate
  readonly spiffeId: SpiffeId
  readonly paths: readonly TrustPath[]
}

// A workload is both a TLS server and a TLS client (X509-SVID section 4.4). The standard does not require key
// identifiers.
const RULES: PathRules = { purposes: [SERVER_AUTH, CLIENT_AUTH], keyIdentifiers: 'optional' }

function prepare(chain: readonly Certificate[], options: VerifySvidOptions): Prepared {
  const { domains, now, isRevokedIssuer } = options
  const [first] = chain
  if (first === undefined)
    throw new IdentityError('PEER_CHAIN_INVALID', 'peer presents no certificate; present the chain that was issued')
  const spiffeId = spiffeIdOfLeaf(toCertificate(first))
  if (spiffeId === null) {
    throw new IdentityError(
      'PEER_SPIFFE_ID_INVALID',
      'peer certificate names no URI; present an X509-SVID with the SPIFFE ID of one workload',
    )
  }
  const domain = trustDomainOf(spiffeId)
  const roots = domains.rootsOf(domain)
  if (roots === null) {
    throw new IdentityError(
      'PEER_WRONG_TRUST_DOMAIN',
      'trust domain of the peer is not trusted here; federate with that domain by adding its trust bundle, or present an SVID from a trusted domain',
    )
  }
  const rules = isRevokedIssuer === undefined ? RULES : { ...RULES, isRevokedIssuer }
  const { leaf, paths } = preparePath(chain, roots, now, rules, checkLeaf)
  const fit = paths.filter((path) => path.every(({ issuer }) => mayVouchFor(domain, issuer)))
  if (fit.length === 0) {
    throw new IdentityError(
      'PEER_ISSUER_UNFIT',
      'an issuer of the peer certificate has a SPIFFE ID other than that of the trust domain; issue from a CA of that trust domain',
    )
  }
  return { leaf, spiffeId, paths: fit }
}

/**
 * An SVID must not be able to sign CRLs (X509-SVID sections 4.3 and 5.2). The general rules for leaves cover the rest.
 */
function checkLeaf({ keyUsage }: Certificate): void {
  if (keyUsage?.includes('cRLSign') === true) {
    throw new IdentityError(
      'PEER_PROFILE_INVALID',
      'peer certificate may sign revocation lists; present the X509-SVID of a workload',
    )
  }
}

function conclude(
  { leaf, spiffeId }: Prepared,
  path: TrustPath | null,
  { now, digest }: { readonly now: number; readonly digest?: VerifySvidOptions['digest'] },
): SvidIdentity {
  provenPath(path)
  checkTime(leaf, now)
  return { spiffeId, trustDomain: trustDomainOf(spiffeId), ...provenBy(leaf, digest) }
}
