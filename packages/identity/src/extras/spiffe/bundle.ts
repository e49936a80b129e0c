import { decodeBase64, encodeBase64, equalBytes } from '@leastwise/base'
import { type Certificate, parseCertificate, withFields } from '../../certificate/certificate.ts'
import { maySign } from '../../certificate/issuer-rules.ts'
import { IdentityError } from '../../errors.ts'
import { keyMembersOf } from './key-members.ts'
import { type JsonValue, readStrictJson } from './strict-json.ts'

/**
 * A SPIFFE trust bundle: the roots for the X509-SVIDs of one trust domain, with the bundle's version and refresh
 * interval.
 */
export interface SpiffeBundle {
  /**
   * The version of the bundle, which increases with each change, up to 2^64 - 1. `null` if the publisher gives none.
   */
  readonly sequence: bigint | null
  /**
   * The interval at which the publisher suggests fetching the bundle again, in milliseconds and whole seconds. `null`
   * if it gives none.
   */
  readonly refreshHintMs: number | null
  /** The root certificates, at most 128. If the list is empty, no certificate of the trust domain is trusted. */
  readonly roots: readonly Certificate[]
}

/**
 * The maximum number of roots in a SPIFFE bundle. Each server of a trust domain may have its own root, and two during a
 * rotation.
 */
// Limit: roots of a SPIFFE bundle. Beyond it: `SPIFFE_BUNDLE_TOO_LARGE`.
export const MAX_SPIFFE_BUNDLE_ROOTS = 128
/**
 * The maximum size of a SPIFFE bundle. The maximum number of RSA 4096 roots takes most of it, and the rest is for other
 * kinds of keys.
 */
// Limit: SPIFFE bundle. Beyond it: `SPIFFE_BUNDLE_TOO_LARGE`.
export const MAX_SPIFFE_BUNDLE_BYTES: number = 512 * 1024

// The maximum number of keys in a bundle. It leaves ample room for the keys of both X509-SVIDs and JWT-SVIDs.
// Limit: keys of a SPIFFE bundle, also those that are ignored. Beyond it: `SPIFFE_BUNDLE_TOO_LARGE`.
const MAX_KEYS = 512
const MAX_SEQUENCE = 2n ** 64n - 1n
// The longest refresh hint is ten years. A longer hint would have no practical meaning.
const MAX_HINT_SECONDS = 10 * 365 * 24 * 60 * 60
const WHOLE = /^(?:0|[1-9][0-9]{0,19})$/u
const KEY_KINDS: readonly (JsonValue | undefined)[] = ['EC', 'RSA', 'OKP']

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

const malformed = (problem: string, options?: ErrorOptions): IdentityError =>
  new IdentityError(
    'SPIFFE_BUNDLE_MALFORMED',
    `SPIFFE bundle ${problem}; fetch the document that the trust domain publishes`,
    options,
  )

function textOf(document: string | Uint8Array): string {
  if (document.length > MAX_SPIFFE_BUNDLE_BYTES) {
    throw new IdentityError(
      'SPIFFE_BUNDLE_TOO_LARGE',
      `SPIFFE bundle is larger than ${MAX_SPIFFE_BUNDLE_BYTES} bytes; publish only the roots in use`,
    )
  }
  if (typeof document === 'string') return document
  try {
    return utf8.decode(document)
  } catch {
    throw malformed('is not UTF-8')
  }
}

const isObject = (value: JsonValue | undefined): value is ReadonlyMap<string, JsonValue> => value instanceof Map

/** Returns a whole number from 0 to `limit`, or `null` if the member is absent. */
function readWhole(value: JsonValue | undefined, limit: bigint, name: string): bigint | null {
  if (value === undefined) return null
  const digits = value !== null && typeof value === 'object' && 'digits' in value ? value.digits : ''
  if (!WHOLE.test(digits) || BigInt(digits) > limit)
    throw malformed(`has no whole number from 0 to ${limit} as ${name}`)
  return BigInt(digits)
}

/** Returns the certificate of one JWK, or `null` for an entry that must be ignored (X509-SVID section 6.2). */
function readKey(key: JsonValue): Certificate | null {
  if (!isObject(key)) throw malformed('has a key that is not an object')
  if (key.get('use') !== 'x509-svid' || !KEY_KINDS.includes(key.get('kty'))) return null
  const certificates = key.get('x5c')
  if (certificates === undefined) return null
  if (!Array.isArray(certificates)) throw malformed('has certificates that are not a list')
  const [first] = certificates as readonly JsonValue[]
  if (first === undefined) return null
  const der = typeof first === 'string' ? decodeBase64(first) : null
  // DER begins with 0x30 (SEQUENCE). This check refuses base64 of PEM, so that a certificate has only one encoding.
  if (der?.[0] !== 0x30) throw malformed('has a certificate that is not canonical base64 of DER')
  const certificate = readCertificate(der)
  if (certificate === null) return null
  if (!certificate.isCa || !maySign(certificate)) throw malformed('has a certificate that may not sign certificates')
  if (!keyMembersOf(certificate).every(([name, value]) => key.get(name) === value))
    throw malformed('has a key that is not the one of its certificate')
  return certificate
}

/** Returns `null` for an unsupported type of key. Skipping such a root is safe, because it only reduces trust. */
function readCertificate(der: Uint8Array): Certificate | null {
  try {
    return parseCertificate(der)
  } catch (error) {
    if (error instanceof IdentityError && error.code === 'CERTIFICATE_UNSUPPORTED') return null
    throw malformed('has a certificate that cannot be read', { cause: error })
  }
}

/**
 * Parses a SPIFFE trust bundle, which is a JWK set in JSON. As the standard requires, unknown members and other kinds
 * of keys are ignored. The entries for X509-SVIDs are validated strictly, and an object with a repeated member name is
 * refused. Duplicate certificates are removed.
 *
 * The document does not name its trust domain, and is not signed. So you must get it over a channel that authenticates
 * the trust domain.
 *
 * @throws {@link IdentityError} `SPIFFE_BUNDLE_MALFORMED` if it is not a valid bundle, `SPIFFE_BUNDLE_TOO_LARGE` above
 *   512 KiB, 512 keys or 128 roots.
 * @see SPIFFE Trust Domain and Bundle section 4, X509-SVID section 6
 */
export function parseSpiffeBundle(document: string | Uint8Array): SpiffeBundle {
  const value = readStrictJson(textOf(document))
  if (!isObject(value)) throw malformed('is not one JSON object without repeated names')
  const keys = value.get('keys')
  if (!Array.isArray(keys)) throw malformed('has no list of keys')
  const roots: Certificate[] = []
  for (const key of keys.length <= MAX_KEYS ? (keys as readonly JsonValue[]) : []) {
    const root = readKey(key)
    if (root !== null && !roots.some(({ der }) => equalBytes(der, root.der))) roots.push(root)
  }
  if (keys.length > MAX_KEYS || roots.length > MAX_SPIFFE_BUNDLE_ROOTS) {
    throw new IdentityError(
      'SPIFFE_BUNDLE_TOO_LARGE',
      `SPIFFE bundle has more than ${MAX_KEYS} keys or ${MAX_SPIFFE_BUNDLE_ROOTS} roots; publish only the roots in use`,
    )
  }
  const hint = readWhole(value.get('spiffe_refresh_hint'), BigInt(MAX_HINT_SECONDS), 'refresh hint')
  return {
    sequence: readWhole(value.get('spiffe_sequence'), MAX_SEQUENCE, 'sequence'),
    refreshHintMs: hint === null ? null : Number(hint) * 1000,
    roots,
  }
}

function formatKey(root: Certificate): string {
  const members = Object.fromEntries(keyMembersOf(withFields(root)))
  return JSON.stringify({ use: 'x509-svid', ...members, x5c: [encodeBase64(root.der)] })
}

/**
 * Formats a SPIFFE trust bundle as canonical JSON. {@link parseSpiffeBundle} returns an equal bundle for the result.
 *
 * @param jwtKeys - Public JWKs with the use `jwt-svid`. They follow the roots, and the parser skips them.
 * @throws RangeError if sequence or hint are out of range, or there are more than {@link MAX_SPIFFE_BUNDLE_ROOTS}
 *   roots.
 */
export function formatSpiffeBundle(
  { sequence, refreshHintMs, roots }: SpiffeBundle,
  jwtKeys: readonly object[] | number = [],
): string {
  // As a callback of `map`, this function gets an index in place of the keys.
  const otherKeys = typeof jwtKeys === 'number' ? [] : jwtKeys
  const hint = refreshHintMs === null ? null : refreshHintMs / 1000
  if (sequence !== null && (sequence < 0n || sequence > MAX_SEQUENCE))
    throw new RangeError('sequence must be from 0 to 2^64 - 1')
  if (hint !== null && !(Number.isInteger(hint) && hint >= 0 && hint <= MAX_HINT_SECONDS))
    throw new RangeError(`refreshHintMs must be whole seconds, at most ${MAX_HINT_SECONDS * 1000}`)
  if (roots.length > MAX_SPIFFE_BUNDLE_ROOTS) throw new RangeError(`roots must be at most ${MAX_SPIFFE_BUNDLE_ROOTS}`)
  const members = [
    ...(sequence === null ? [] : [`"spiffe_sequence":${sequence}`]),
    ...(hint === null ? [] : [`"spiffe_refresh_hint":${hint}`]),
    `"keys":[${[...roots.map(formatKey), ...otherKeys.map((key) => JSON.stringify(key))].join(',')}]`,
  ]
  return `{${members.join(',')}}`
}
