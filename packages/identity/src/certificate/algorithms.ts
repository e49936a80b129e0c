import {
  ascend,
  type DerReader,
  descend,
  enter,
  fault,
  finish,
  openDer,
  peekTag,
  readContent,
  skipContent,
} from '../der/reader.ts'
import { INTEGER, OBJECT_IDENTIFIER, SEQUENCE } from '../der/tags.ts'
import { readInteger, skipBitString } from '../der/values.ts'
import { encodeElement, encodeOid, encodeSequence } from '../der/writer.ts'
import type { IdentityErrorCode } from '../errors.ts'
import { IdentityError } from '../errors.ts'
import type { KeyType, SignatureAlgorithm } from '../key-types.ts'

const NULL = encodeElement(0x05)

// The identifiers of ECDSA and Ed25519 have no parameters (RFC 5758 section 3.2, RFC 8410 section 3). Those of RSA have
// the parameter NULL (RFC 4055 section 5).
const IDENTIFIERS: readonly (readonly [SignatureAlgorithm, Uint8Array<ArrayBuffer>])[] = [
  ['ecdsa-sha256', encodeSequence(encodeOid('1.2.840.10045.4.3.2'))],
  ['ecdsa-sha384', encodeSequence(encodeOid('1.2.840.10045.4.3.3'))],
  ['ecdsa-sha512', encodeSequence(encodeOid('1.2.840.10045.4.3.4'))],
  ['ed25519', encodeSequence(encodeOid('1.3.101.112'))],
  ['rsa-sha256', encodeSequence(encodeOid('1.2.840.113549.1.1.11'), NULL)],
  ['rsa-sha384', encodeSequence(encodeOid('1.2.840.113549.1.1.12'), NULL)],
  ['rsa-sha512', encodeSequence(encodeOid('1.2.840.113549.1.1.13'), NULL)],
]

const EC_KEY = encodeOid('1.2.840.10045.2.1')
const RSA_KEY = encodeSequence(encodeOid('1.2.840.113549.1.1.1'), NULL)

// A key type, its algorithm identifier, and the size of its public key in bytes. The key is an uncompressed point (SEC
// 1 section 2.3.3), or an Ed25519 point (RFC 8032).
type FixedKey = readonly [KeyType, Uint8Array<ArrayBuffer>, number]
const FIXED_KEYS: readonly FixedKey[] = [
  ['p256', encodeSequence(EC_KEY, encodeOid('1.2.840.10045.3.1.7')), 65],
  ['p384', encodeSequence(EC_KEY, encodeOid('1.3.132.0.34')), 97],
  ['p521', encodeSequence(EC_KEY, encodeOid('1.3.132.0.35')), 133],
  ['ed25519', encodeSequence(encodeOid('1.3.101.112')), 32],
]

const UNCOMPRESSED = 0x04
// Docker Swarm requires at least 2048 bits. The maximum of 8192 bits limits the cost of a verification.
const MIN_RSA_BYTES = 256
const MAX_RSA_BYTES = 1024

const OWN_ALGORITHM: Readonly<Record<KeyType, SignatureAlgorithm>> = {
  p256: 'ecdsa-sha256',
  p384: 'ecdsa-sha384',
  p521: 'ecdsa-sha512',
  ed25519: 'ed25519',
  rsa: 'rsa-sha256',
}

/** Returns the signature algorithm that this package uses for a key of this type. */
export const signatureAlgorithmOf = (keyType: KeyType): SignatureAlgorithm => OWN_ALGORITHM[keyType]

/** Returns the DER AlgorithmIdentifier of a signature algorithm. */
export function encodeSignatureAlgorithm(algorithm: SignatureAlgorithm): Uint8Array<ArrayBuffer> {
  for (const [name, der] of IDENTIFIERS) if (name === algorithm) return der
  throw new TypeError('the signature algorithm is not one of the known names')
}

/** Whether a key of this type can create signatures with this algorithm. */
export function canSign(keyType: KeyType, algorithm: SignatureAlgorithm): boolean {
  if (keyType === 'ed25519' || keyType === 'rsa') return algorithm.startsWith(keyType)
  return algorithm.startsWith('ecdsa')
}

/** Whether the bytes from `start` to the reader's position equal `expected`. */
function isElement(reader: DerReader, start: number, expected: Uint8Array): boolean {
  if (reader.at - start !== expected.length) return false
  for (let index = 0; index < expected.length; index += 1)
    if (reader.bytes[start + index] !== expected[index]) return false
  return true
}

/** Skips a SEQUENCE, and returns the offset of its first byte. */
function skipSequence(reader: DerReader): number {
  const start = reader.at
  skipContent(reader, SEQUENCE)
  return start
}

function fixedKeyOf(reader: DerReader, algorithmAt: number): FixedKey | undefined {
  for (const entry of FIXED_KEYS) if (isElement(reader, algorithmAt, entry[1])) return entry
  return undefined
}

/**
 * Throws the error for a malformed document if the AlgorithmIdentifier is not well-formed. So only a well-formed
 * identifier is reported as unsupported.
 */
function checkNamed(reader: DerReader, start: number, end: number): void {
  const element = openDer(reader.bytes, reader.refusal)
  element.at = start
  element.end = end
  readContent(enter(element, SEQUENCE), OBJECT_IDENTIFIER)
}

/**
 * Reads the AlgorithmIdentifier of a signature.
 *
 * @throws {@link IdentityError} with the code in `unsupported` if the identifier is well-formed, but the algorithm is
 *   not accepted.
 */
export function readSignatureAlgorithm(reader: DerReader, unsupported: IdentityErrorCode): SignatureAlgorithm {
  const start = skipSequence(reader)
  // The entries are not destructured, because an iterator for each entry costs more than the comparison.
  for (const entry of IDENTIFIERS) if (isElement(reader, start, entry[1])) return entry[0]
  checkNamed(reader, start, reader.at)
  throw new IdentityError(
    unsupported,
    `${reader.refusal.document} has a signature algorithm that is not accepted; sign with ECDSA, Ed25519 or RSA PKCS #1 v1.5 and SHA-2`,
  )
}

/** The type of a public key, and the offsets of its SubjectPublicKeyInfo in a DER document. */
export interface PublicKeyPlace {
  readonly keyType: KeyType
  readonly start: number
  /** The offset of the content of the field subjectPublicKey. Key identifiers are hashes of that content. */
  readonly bitsAt: number
  /** The end offset of the SubjectPublicKeyInfo, which is also the end of subjectPublicKey. */
  readonly end: number
}

/**
 * Validates and skips a SubjectPublicKeyInfo, and returns its key type and offsets. Only the canonical encoding of an
 * accepted key type is valid. The function does not check that an elliptic-curve point is on its curve: the verifier
 * accepts no signature for such a key.
 *
 * @throws {@link IdentityError} with the code in `unsupported` if the key is well-formed, but its type or size is not
 *   accepted.
 */
export function skipPublicKey(reader: DerReader, unsupported: IdentityErrorCode): PublicKeyPlace {
  const start = reader.at
  const outer = descend(reader, SEQUENCE)
  const algorithmAt = skipSequence(reader)
  const algorithmEnd = reader.at
  const fixed = fixedKeyOf(reader, algorithmAt)
  const isRsa = fixed === undefined && isElement(reader, algorithmAt, RSA_KEY)
  const bitsAt = skipBitString(reader)
  ascend(reader, outer)
  const end = reader.at
  if (fixed !== undefined) {
    const keyType = fixed[0]
    if (end - bitsAt === fixed[2] && (keyType === 'ed25519' || reader.bytes[bitsAt] === UNCOMPRESSED))
      return { keyType, start, bitsAt, end }
  } else if (isRsa && isAcceptedRsa(reader.bytes.subarray(bitsAt, end), reader)) {
    return { keyType: 'rsa', start, bitsAt, end }
  }
  checkNamed(reader, algorithmAt, algorithmEnd)
  throw new IdentityError(
    unsupported,
    `${reader.refusal.document} has a public key that is not accepted; use P-256 or P-384 (named curve, uncompressed), Ed25519, or for a root also P-521 or RSA of 2048 to 8192 bits`,
  )
}

function isAcceptedRsa(keyBits: Uint8Array<ArrayBuffer>, reader: DerReader): boolean {
  const outer = openDer(keyBits, reader.refusal)
  const key = enter(outer, SEQUENCE)
  finish(outer)
  const modulus = readPositive(key)
  const exponent = readPositive(key)
  if (peekTag(key) === INTEGER) throw fault(key, 'has an RSA key with more than a modulus and an exponent')
  finish(key)
  const odd = ((modulus[modulus.length - 1] ?? 0) & (exponent[exponent.length - 1] ?? 0) & 1) === 1
  const exponentFits = exponent.length <= 4 && (exponent.length > 1 || (exponent[0] ?? 0) >= 3)
  // The size of the modulus must be a multiple of 8 bits, as in all normal keys. So its top bit must be set.
  const whole = (modulus[0] ?? 0) >= 0x80
  return odd && exponentFits && whole && modulus.length >= MIN_RSA_BYTES && modulus.length <= MAX_RSA_BYTES
}

function readPositive(reader: DerReader): Uint8Array<ArrayBuffer> {
  const content = readInteger(reader)
  if ((content[0] ?? 0) >= 0x80) throw fault(reader, 'has a negative number in an RSA key')
  return content[0] === 0 ? content.subarray(1) : content
}

// The size in bytes of r and of s for each curve. Web Crypto returns an ECDSA signature as r followed by s (IEEE
// P1363).
export const SCALAR_BYTES = { p256: 32, p384: 48, p521: 66 } as const
