// Verifies Notation's signatures of a container image, in both of its formats.

import { constants, type KeyObject, verify } from 'node:crypto'
import { type DecodeOptions, decode, encode, type TagDecodeControl } from 'cborg'
import { namesIn, objectIn, textIn } from '../../json/fields.ts'
import { readObject } from '../../json/read-json.ts'

const CONTENT = 'application/vnd.cncf.notary.payload.v1+json'
const SCHEME = 'io.cncf.notary.signingScheme'
const EXPIRY = 'io.cncf.notary.expiry'
/** The numbers of the algorithms in COSE (RFC 9053 and RFC 8230). */
const COSE_ALGORITHMS: ReadonlyMap<unknown, string> = new Map([
  [-7, 'ES256'],
  [-35, 'ES384'],
  [-36, 'ES512'],
  [-37, 'PS256'],
  [-38, 'PS384'],
  [-39, 'PS512'],
])

/** A signature of Notation, whichever envelope it came in. */
interface Signature {
  readonly algorithm: unknown
  readonly contentType: unknown
  readonly scheme: unknown
  /** The headers that a verifier has to understand. */
  readonly critical: readonly unknown[]
  /** In ms since 1970. */
  readonly expires: number
  readonly payload: Uint8Array
  /** The bytes that were signed. */
  readonly signed: Uint8Array
  readonly value: Uint8Array
}

/** The one algorithm that goes with a key, by its size. */
function algorithmOf({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject): string | null {
  if (type === 'rsa') return { 2048: 'PS256', 3072: 'PS384', 4096: 'PS512' }[details?.modulusLength ?? 0] ?? null
  return { prime256v1: 'ES256', secp384r1: 'ES384', secp521r1: 'ES512' }[details?.namedCurve ?? ''] ?? null
}

function isValid(signature: Signature, digest: string, key: KeyObject, now: number): boolean {
  const algorithm = algorithmOf(key)
  const pss = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST }
  const options = { key, dsaEncoding: 'ieee-p1363', ...(key.asymmetricKeyType === 'rsa' ? pss : {}) } as const
  return (
    algorithm !== null &&
    signature.algorithm === algorithm &&
    signature.contentType === CONTENT &&
    signature.scheme === 'notary.x509' &&
    signature.critical.every((name) => name === SCHEME || name === EXPIRY) &&
    now < signature.expires &&
    textIn(objectIn(readObject(signature.payload).members, 'targetArtifact'), 'digest') === digest &&
    verify(`sha${algorithm.slice(2)}`, signature.signed, options, signature.value)
  )
}

/** Whether `key` has signed the image `digest` with a Notation signature in its JSON form (JWS). */
export function isSignedEnvelope(text: Uint8Array, digest: string, key: KeyObject, now: number): boolean {
  const { members } = readObject(text)
  const [head, payload] = [textIn(members, 'protected'), textIn(members, 'payload')]
  const { members: protectedHeaders } = readObject(Buffer.from(head, 'base64url'))
  const signature = {
    algorithm: protectedHeaders.get('alg'),
    contentType: protectedHeaders.get('cty'),
    scheme: protectedHeaders.get(SCHEME),
    critical: namesIn(protectedHeaders, 'crit'),
    expires: protectedHeaders.has(EXPIRY) ? Date.parse(textIn(protectedHeaders, EXPIRY)) : Infinity,
    payload: Buffer.from(payload, 'base64url'),
    signed: Buffer.from(`${head}.${payload}`),
    value: Buffer.from(textIn(members, 'signature'), 'base64url'),
  }
  return isValid(signature, digest, key, now)
}

const contentOfTag = (decodeContent: TagDecodeControl): unknown => decodeContent()

/** A header that occurs twice is refused, because another reader could take its other value. */
const CBOR_RULES: DecodeOptions = {
  useMaps: true,
  rejectDuplicateMapKeys: true,
  allowIndefinite: false,
  allowUndefined: false,
  allowNaN: false,
  allowInfinity: false,
  // The tags 0 and 1 mark a time, and 18 marks COSE_Sign1.
  tags: { 0: contentOfTag, 1: contentOfTag, 18: contentOfTag },
}

/** Whether `key` has signed the image `digest` with a Notation signature in the form COSE_Sign1 (RFC 9052). */
export function isSignedCose(bytes: Uint8Array, digest: string, key: KeyObject, now: number): boolean {
  const envelope: unknown = decode(bytes, CBOR_RULES)
  const [head, , payload, value] = Array.isArray(envelope) ? (envelope as readonly unknown[]) : []
  if (!(head instanceof Uint8Array && payload instanceof Uint8Array && value instanceof Uint8Array)) return false
  const headers: unknown = decode(head, CBOR_RULES)
  if (!(headers instanceof Map)) return false
  const protectedHeaders = headers as ReadonlyMap<unknown, unknown>
  // COSE numbers its headers: 1 is the algorithm, 2 the critical headers, and 3 the content type. Without an expiry, a
  // signature lasts for ever.
  const [critical, expiry = Infinity] = [protectedHeaders.get(2), protectedHeaders.get(EXPIRY)]
  if (!Array.isArray(critical) || typeof expiry !== 'number') return false
  const signature = {
    algorithm: COSE_ALGORITHMS.get(protectedHeaders.get(1)),
    contentType: protectedHeaders.get(3),
    scheme: protectedHeaders.get(SCHEME),
    critical,
    expires: expiry * 1000,
    payload,
    // COSE signs a fixed text, the protected headers, empty external data, and the payload.
    signed: encode(['Signature1', head, new Uint8Array(0), payload]),
    value,
  }
  return isValid(signature, digest, key, now)
}
