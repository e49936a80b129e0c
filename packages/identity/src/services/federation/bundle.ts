// Reads and writes the trust bundle of a SPIFFE trust domain, which is a JWK set in JSON.

import {
  decodeBase64,
  encodeBase64,
  encodeUnpaddedBase64,
  equalBytes,
  parseStrictJson,
  type StrictJson,
} from '@leastwise/base'
import { readRsaKey, skipPublicKey } from '../../certificate/algorithms.ts'
import { type Certificate, parseCertificate, withFields } from '../../certificate/certificate.ts'
import { CERTIFICATE_REFUSAL } from '../../certificate/certificate-layout.ts'
import { maySign } from '../../certificate/issuer-rules.ts'
import { openDer } from '../../der/reader.ts'
import { IdentityError } from '../../errors.ts'
import { CURVES, ED25519_KEY_BYTES } from '../../key-types.ts'

/** The roots for the X509-SVIDs of one trust domain. */
export interface SpiffeBundle {
  /** The bundle's version, which increases with each change, up to 2^64 - 1. `null` if the publisher gives none. */
  readonly sequence: bigint | null
  /** How often to fetch the bundle again, in milliseconds and whole seconds. `null` if the publisher gives no hint. */
  readonly refreshHintMs: number | null
  /** The root certificates, at most 128. If the list is empty, no certificate of the trust domain is trusted. */
  readonly roots: readonly Certificate[]
}

/** Each server of a trust domain may have its own root, and two during a rotation. */
// Limit: roots of a SPIFFE bundle. Beyond it: `SPIFFE_BUNDLE_TOO_LARGE`.
export const MAX_SPIFFE_BUNDLE_ROOTS = 128
/** 128 roots with RSA keys of 4096 bits take most of this size. The rest is for other kinds of keys. */
// Limit: SPIFFE bundle. Beyond it: `SPIFFE_BUNDLE_TOO_LARGE`.
export const MAX_SPIFFE_BUNDLE_BYTES: number = 512 * 1024
/** It leaves ample room for the keys of both X509-SVIDs and JWT-SVIDs. */
// Limit: keys of a SPIFFE bundle, also those that are ignored. Beyond it: `SPIFFE_BUNDLE_TOO_LARGE`.
const MAX_KEYS = 512
/** It is deeper than any real bundle, and prevents a stack overflow. */
// Limit: levels of a SPIFFE bundle. Beyond it: `SPIFFE_BUNDLE_MALFORMED`.
const MAX_JSON_DEPTH = 16
const MAX_SEQUENCE = 2n ** 64n - 1n
// The longest refresh hint is ten years. A longer hint would have no practical meaning.
const MAX_HINT_SECONDS = 10 * 365 * 24 * 60 * 60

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

const malformed = (problem: string, options?: ErrorOptions): IdentityError =>
  new IdentityError(
    'SPIFFE_BUNDLE_MALFORMED',
    `SPIFFE bundle ${problem}; fetch the document that the trust domain publishes`,
    options,
  )

const utf8 = /* @__PURE__ */ new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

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

/** Objects are maps, so no name has a special meaning. A number stays text, because a sequence may exceed 2^53. */
type JsonValue = StrictJson<{ readonly digits: string }>

const isObject = (value: JsonValue | undefined): value is ReadonlyMap<string, JsonValue> => value instanceof Map

const NUMBER = /^-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?$/u

class Refused extends Error {}

function parseNumber(digits: string): { readonly digits: string } {
  if (!NUMBER.test(digits)) throw new Refused()
  return { digits }
}

/** Returns `undefined` for invalid JSON, and for a repeated name, of which two parsers could take different values. */
export function readStrictJson(text: string): JsonValue | undefined {
  try {
    return parseStrictJson(text, { maxDepth: MAX_JSON_DEPTH, parseNumber, refuse: () => new Refused() })
  } catch (error) {
    if (error instanceof Refused) return undefined
    throw error
  }
}

const WHOLE = /^(?:0|[1-9][0-9]{0,19})$/u

/** Returns a whole number from 0 to `limit`, or `null` if the member is absent. */
function readWhole(value: JsonValue | undefined, limit: bigint, name: string): bigint | null {
  if (value === undefined) return null
  const digits = value !== null && typeof value === 'object' && 'digits' in value ? value.digits : ''
  if (!WHOLE.test(digits) || BigInt(digits) > limit)
    throw malformed(`has no whole number from 0 to ${limit} as ${name}`)
  return BigInt(digits)
}

const KEY_KINDS: readonly (JsonValue | undefined)[] = ['EC', 'RSA', 'OKP']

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
  if (!Object.entries(jwkOf(certificate)).every(([name, value]) => key.get(name) === value))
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

const base64url = (bytes: Uint8Array): string => encodeUnpaddedBase64(bytes).replaceAll('+', '-').replaceAll('/', '_')

/** The public key of a certificate as a JWK (RFC 7518 section 6, RFC 8037 section 2). */
function jwkOf({ keyType, publicKey }: Certificate): Readonly<Record<string, string>> {
  if (keyType === 'ed25519') return { kty: 'OKP', crv: 'Ed25519', x: base64url(publicKey.subarray(-ED25519_KEY_BYTES)) }
  if (keyType === 'rsa') {
    const { bitsAt } = skipPublicKey(openDer(publicKey, CERTIFICATE_REFUSAL), 'CERTIFICATE_UNSUPPORTED')
    const { modulus, exponent } = readRsaKey(openDer(publicKey, CERTIFICATE_REFUSAL, bitsAt))
    return { kty: 'RSA', n: base64url(modulus), e: base64url(exponent) }
  }
  const { namedCurve, size } = CURVES[keyType]
  const x = base64url(publicKey.subarray(-2 * size, -size))
  const y = base64url(publicKey.subarray(-size))
  return { kty: 'EC', crv: namedCurve, x, y }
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
  jwtKeys: readonly object[] = [],
): string {
  const hint = refreshHintMs === null ? null : refreshHintMs / 1000
  if (sequence !== null && (sequence < 0n || sequence > MAX_SEQUENCE))
    throw new RangeError('sequence must be from 0 to 2^64 - 1')
  if (hint !== null && !(Number.isInteger(hint) && hint >= 0 && hint <= MAX_HINT_SECONDS))
    throw new RangeError(`refreshHintMs must be whole seconds, at most ${MAX_HINT_SECONDS * 1000}`)
  if (roots.length > MAX_SPIFFE_BUNDLE_ROOTS) throw new RangeError(`roots must be at most ${MAX_SPIFFE_BUNDLE_ROOTS}`)
  const members = [
    ...(sequence === null ? [] : [`"spiffe_sequence":${sequence}`]),
    ...(hint === null ? [] : [`"spiffe_refresh_hint":${hint}`]),
    `"keys":[${[...roots.map(formatKey), ...jwtKeys.map((key) => JSON.stringify(key))].join(',')}]`,
  ]
  return `{${members.join(',')}}`
}

const formatKey = (root: Certificate): string =>
  JSON.stringify({ use: 'x509-svid', ...jwkOf(withFields(root)), x5c: [encodeBase64(root.der)] })
