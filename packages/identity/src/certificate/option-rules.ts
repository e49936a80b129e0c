// The rules of `readOptions` for the values that several calls of this package take.

import { having, isBytes, isZoneName, numberRule, type Rule, tagOf, textRule } from '@leastwise/base'
import { isClusterId, isNodeId } from './names/node-identity.ts'
import { isSpiffeId, isTrustDomain } from './names/spiffe-id.ts'
import { isX509Input } from './pem-file.ts'

export const ROLE: Rule = textRule(
  "'worker' or 'manager' (to tell your services apart, give each a zone)",
  (role) => role === 'worker' || role === 'manager',
)

export const ZONE: Rule = textRule(
  'a zone of up to 40 characters of a-z, 0-9 and inner hyphens, a letter first',
  isZoneName,
)

export const NODE_ID: Rule = textRule('an id of 25 characters of 0-9 and a-z, as createId returns it', isNodeId)

/** The id for a new certificate. It becomes a DNS name, and peers refuse one that looks like an IP address. */
export const NEW_NODE_ID: Rule = textRule(
  'an id of 25 characters of 0-9 and a-z with at least one letter, as createId returns it',
  (id) => isNodeId(id) && /[a-z]/.test(id),
)

export const CLUSTER_ID: Rule = textRule(
  'a cluster id of 25 characters of 0-9 and a-z, as createId returns it',
  isClusterId,
)

export const SPIFFE_ID: Rule = textRule('a SPIFFE ID, as parseSpiffeId accepts it', isSpiffeId)
export const TRUST_DOMAIN: Rule = textRule('a trust domain, as parseTrustDomain accepts it', isTrustDomain)

export const SIGNER: Rule = having(
  'sign',
  'openSigner(privateKey) or openSigner(pair.privateKey) from leastwise/identity/node, or another Signer',
)

/** A duration whose range the call checks itself, with a `RangeError` or a coded error. */
export const MILLISECONDS: Rule = numberRule('a number of milliseconds', () => true)

/** A lifetime that has no other lower bound. */
export const DURATION: Rule = numberRule('a number of milliseconds above zero', (ms) => ms > 0 && ms < Infinity)

/** A number whose range the call checks itself. */
export const ANY_NUMBER: Rule = numberRule('a number', () => true)

/** A time that the call only compares. So a `Date` gives the right result too. */
export const TIME: Rule = {
  expected: 'a number of milliseconds since 1970',
  test: (time) => Number.isFinite(tagOf(time) === 'Date' ? Number(time) : time),
}

/** The end of a period, which may be `Infinity`. */
export const END_TIME: Rule = numberRule('a number of milliseconds since 1970', (time) => !Number.isNaN(time))

/** A text, or a number such as the id of a row. */
export const STRING_OR_NUMBER: Rule = {
  expected: 'a string',
  test: (value) => typeof value === 'string' || typeof value === 'bigint' || Number.isFinite(value),
}

/** The time of a new certificate. The call refuses a number that is not finite, as it does a wrong lifetime. */
export const ISSUING_TIME: Rule = {
  expected: 'a number of milliseconds since 1970, or a function that returns one',
  test: (now) => typeof now === 'number' || typeof now === 'function',
}

export const SIGNAL: Rule = having('aborted', 'an AbortSignal')
export const CLOCK: Rule = having('now', 'a Clock, such as systemClock')
export const CERTIFICATE: Rule = having('der', 'a result of parseCertificate')

/** A list whose items the call checks itself. */
export const LIST: Rule = { expected: 'an array', test: (value) => Array.isArray(value) }

/** A certificate or a request that is not parsed yet. */
export const X509_INPUT: Rule = { expected: 'PEM, DER or an object of @peculiar/x509', test: isX509Input }

/** Parsed roots. An empty list trusts nobody. */
export const ROOTS: Rule = {
  expected: 'a list of certificates, such as parseTrustBundle(pem).roots',
  test: (roots) => typeof roots === 'object' && roots !== null && Symbol.iterator in roots && !isBytes(roots),
}

export const ROOTS_OR_PEM: Rule = {
  expected: `PEM, or ${ROOTS.expected}`,
  test: (roots) => typeof roots === 'string' || ROOTS.test(roots),
}

/** A trust bundle or a chain for TLS: the content of a file, a parsed object with its `pem`, or a list of these. */
export const CERTIFICATES: Rule = {
  expected: 'certificates as PEM, as DER or parsed, or a list of these',
  test: (value) => Array.isArray(value) || isX509Input((Object(value) as { readonly pem?: unknown }).pem ?? value),
}
