import { type Rules, readPureOptions } from '@leastwise/base'
import { ANY_NUMBER, MILLISECONDS } from '@leastwise/identity/certificate/option-rules.ts'
import type { Eviction } from '@leastwise/identity/eviction/eviction.ts'
import { type Crl, type CrlOptions, signCrl } from '@leastwise/identity/eviction/lists/crl.ts'
import type { Authority } from '@leastwise/identity/issuing/authority.ts'
import { crlEntriesOf } from './crl-entries.ts'
import type { EvictionBook } from './eviction-book.ts'

const CRL_OPTIONS: Rules<CrlOptions> = {
  number: ANY_NUMBER,
  thisUpdate: MILLISECONDS,
  nextUpdate: MILLISECONDS,
}

/**
 * Creates a certificate revocation list (CRL) for a root or an intermediate. Use it for software that cannot read
 * eviction lists. The CRL has version 2, with a CRL number, an authority key identifier and reason codes.
 *
 * It lists the evicted certificates of this issuer, and those whose issuer is unknown. A CRL cannot express the
 * eviction of a node, so {@link evictionsFrom} also evicts each certificate of the node. If `evictions`
 * is a book that has not changed, its entries are not encoded again.
 *
 * @throws {@link IdentityError} `CRL_ISSUER_UNFIT` if the authority's certificate may not sign CRLs, `CRL_TOO_LARGE`
 *   beyond 250,000 entries.
 * @throws RangeError if the number or a time is invalid, or `nextUpdate` is not after `thisUpdate`.
 * @see RFC 5280 section 5
 */
export async function createCrl(
  authority: Authority,
  evictions: EvictionBook | Iterable<Eviction>,
  options: CrlOptions,
): Promise<Crl> {
  const terms = readPureOptions('createCrl', options, CRL_OPTIONS)
  return await signCrl(authority, (issuerKeyId) => crlEntriesOf(evictions, issuerKeyId, terms.thisUpdate), terms)
}
