import { checkString } from '@leastwise/base'
import { IdentityError } from '../../errors.ts'

declare const spiffeId: unique symbol
declare const trustDomain: unique symbol

/**
 * A validated SPIFFE ID, `spiffe://trust-domain/path`. Without a path, it identifies the trust domain itself.
 * {@link parseSpiffeId} returns it.
 */
export type SpiffeId = string & { readonly [spiffeId]: true }

/** The validated name of a SPIFFE trust domain, such as `prod.example.com`. {@link parseTrustDomain} returns it. */
export type TrustDomain = string & { readonly [trustDomain]: true }

/** Every implementation must support this length, and should not exceed it (SPIFFE-ID section 2.3). */
// Limit: SPIFFE ID. Beyond it: `SPIFFE_ID_MALFORMED`.
export const MAX_SPIFFE_ID_BYTES = 2048
/** This is the limit for the host of a URI (SPIFFE-ID section 2.3). */
// Limit: name of a trust domain. Beyond it: `TRUST_DOMAIN_MALFORMED`.
export const MAX_TRUST_DOMAIN_BYTES = 255

const SCHEME = 'spiffe://'
const TRUST_DOMAIN = /^[a-z0-9._-]+$/u
const SEGMENT = /^[A-Za-z0-9._-]+$/u

export const isTrustDomain = (text: string): boolean => text.length <= MAX_TRUST_DOMAIN_BYTES && TRUST_DOMAIN.test(text)

// Relative segments are refused, because code that resolves them would read one ID as another.
const isSegment = (text: string): boolean => SEGMENT.test(text) && text !== '.' && text !== '..'

export function isSpiffeId(text: string): text is SpiffeId {
  const fits = text.length <= MAX_SPIFFE_ID_BYTES && text.startsWith(SCHEME)
  const [domain = '', ...segments] = fits ? text.slice(SCHEME.length).split('/') : []
  return isTrustDomain(domain) && segments.every(isSegment)
}

/**
 * Validates a string, and returns it as a {@link TrustDomain}.
 *
 * @throws {@link IdentityError} `TRUST_DOMAIN_MALFORMED` if it is not 1 to 255 characters of `a-z`, `0-9`, `.`, `-` and
 *   `_`.
 * @see SPIFFE-ID section 2.1
 *
 * @example
 * ```ts
 * import { parseTrustDomain } from 'leastwise/identity'
 *
 * const trustDomain = parseTrustDomain('prod.example')
 * assert.throws(() => parseTrustDomain('spiffe://prod.example'), { code: 'TRUST_DOMAIN_MALFORMED' })
 * ```
 */
export function parseTrustDomain(text: string): TrustDomain {
  checkString('trust domain', text)
  if (!isTrustDomain(text)) {
    throw new IdentityError(
      'TRUST_DOMAIN_MALFORMED',
      `trust domain is not 1 to ${MAX_TRUST_DOMAIN_BYTES} of a-z, 0-9, dots, dashes and underscores; write it in lower case and without scheme or port`,
    )
  }
  return text as TrustDomain
}

/**
 * Validates a string, and returns it as a {@link SpiffeId}. The scheme and the trust domain must be in lower case. A
 * user, port, query, fragment or percent sign is refused, and so are a trailing slash and an empty, `.` or `..`
 * segment. An ID without a path identifies a trust domain, and not a workload.
 *
 * @throws {@link IdentityError} `SPIFFE_ID_MALFORMED` if the ID is invalid, or longer than 2,048 bytes.
 * @see SPIFFE-ID sections 2.1 to 2.4
 *
 * @example
 * ```ts
 * import { parseSpiffeId } from 'leastwise/identity'
 *
 * assert.equal(parseSpiffeId('spiffe://prod.example/billing'), 'spiffe://prod.example/billing')
 * assert.throws(() => parseSpiffeId('https://prod.example/billing'), { code: 'SPIFFE_ID_MALFORMED' })
 * ```
 */
export function parseSpiffeId(text: string): SpiffeId {
  checkString('SPIFFE ID', text)
  if (!isSpiffeId(text)) {
    throw new IdentityError(
      'SPIFFE_ID_MALFORMED',
      `text is not a SPIFFE ID of at most ${MAX_SPIFFE_ID_BYTES} bytes; write spiffe://trust-domain/path, the path in segments of letters, digits, dots, dashes and underscores`,
    )
  }
  return text
}

/** Returns the SPIFFE ID of a trust domain itself, which has no path. */
export const spiffeIdOf = (domain: TrustDomain): SpiffeId => `${SCHEME}${domain}` as SpiffeId

export function trustDomainOf(id: SpiffeId): TrustDomain {
  const slash = id.indexOf('/', SCHEME.length)
  return id.slice(SCHEME.length, slash < 0 ? id.length : slash) as TrustDomain
}

/** Returns the path of a SPIFFE ID with its leading slash, or an empty string if the ID has no path. */
export const spiffePathOf = (id: SpiffeId): string => id.slice(SCHEME.length + trustDomainOf(id).length)
