import type { Certificate } from '../certificate/certificate.ts'
import {
  isSpiffeId,
  type SpiffeId,
  spiffeIdOf,
  spiffePathOf,
  type TrustDomain,
  trustDomainOf,
} from '../certificate/names/spiffe-id.ts'
import { IdentityError } from '../errors.ts'

const urisOf = ({ altNames }: Certificate): readonly string[] =>
  altNames.flatMap((name) => (name.kind === 'uri' ? [name.value] : []))

/**
 * Whether a CA may issue certificates for a trust domain. The CA must either have no URI name, or exactly the SPIFFE ID
 * of that trust domain. This is the stricter reading of X509-SVID section 3.2.
 */
export function mayVouchFor(domain: TrustDomain, issuer: Certificate): boolean {
  const uris = urisOf(issuer)
  const own = spiffeIdOf(domain)
  // A trailing slash is accepted, because the standard's example has one (SPIFFE Trust Domain and Bundle, appendix A).
  return uris.length === 0 || (uris.length === 1 && (uris[0] === own || uris[0] === `${own}/`))
}

const invalid = (problem: string): IdentityError =>
  new IdentityError(
    'PEER_SPIFFE_ID_INVALID',
    `peer certificate ${problem}; present an X509-SVID with the SPIFFE ID of one workload`,
  )

/** Returns `null` for a leaf without a URI (X509-SVID sections 2 and 5.2). It does not check the leaf's issuer. */
export function spiffeIdOfLeaf(leaf: Certificate): SpiffeId | null {
  const [uri, ...more] = urisOf(leaf)
  if (uri === undefined) return null
  if (more.length > 0) throw invalid('names more than one URI')
  if (!isSpiffeId(uri)) throw invalid('names a URI that is not a SPIFFE ID')
  if (spiffePathOf(uri) === '') throw invalid('names a trust domain and no workload')
  return uri
}

/** Like {@link spiffeIdOfLeaf}, but the ID must belong to `domain`. */
export function spiffeIdWithin(domain: TrustDomain, leaf: Certificate): SpiffeId | null {
  const id = spiffeIdOfLeaf(leaf)
  if (id !== null && trustDomainOf(id) !== domain) {
    throw new IdentityError(
      'PEER_WRONG_TRUST_DOMAIN',
      'peer certificate carries a SPIFFE ID outside the trust domain of its roots; use one that its own trust domain issued',
    )
  }
  return id
}
