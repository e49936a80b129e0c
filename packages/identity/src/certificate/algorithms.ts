// The accepted signature algorithms and public keys. Each has exactly one accepted encoding.

import {
  ascend,
  type DerReader,
  descend,
  enter,
  fault,
  finish,
  isElement,
  openDer,
  peekTag,
  readContent,
  skipElement,
} from '../der/reader.ts'
import { INTEGER, OBJECT_IDENTIFIER, SEQUENCE } from '../der/tags.ts'
import { readInteger, skipBitString } from '../der/values.ts'
import { elementLength, encodeElement, encodeOid, encodeSequence, writeHeader } from '../der/writer.ts'
import { IdentityError, type IdentityErrorCode } from '../errors.ts'
import { type KeyType, MAX_RSA_BYTES, MIN_RSA_BYTES, type SignatureAlgorithm } from '../key-types.ts'

const NULL = encodeElement(0x05)
const identifier = (oid: string, ...parameters: Uint8Array[]) => encodeSequence(encodeOid(oid), ...parameters)

// ECDSA and Ed25519 have no parameters (RFC 5758 section 3.2, RFC 8410 section 3). RSA has NULL (RFC 4055 section 5).
const SIGNATURES = [
  { name: 'ecdsa-sha256', der: identifier('1.2.840.10045.4.3.2') },
  { name: 'ecdsa-sha384', der: identifier('1.2.840.10045.4.3.3') },
  { name: 'ecdsa-sha512', der: identifier('1.2.840.10045.4.3.4') },
  { name: 'ed25519', der: identifier('1.3.101.112') },
  { name: 'rsa-sha256', der: identifier('1.2.840.113549.1.1.11', NULL) },
  { name: 'rsa-sha384', der: identifier('1.2.840.113549.1.1.12', NULL) },
  { name: 'rsa-sha512', der: identifier('1.2.840.113549.1.1.13', NULL) },
] as const

const OWN_ALGORITHM: Readonly<Record<KeyType, SignatureAlgorithm>> = {
  p256: 'ecdsa-sha256',
  p384: 'ecdsa-sha384',
  p521: 'ecdsa-sha512',
  ed25519: 'ed25519',
  rsa: 'rsa-sha256',
}

/** Returns the signature algorithm that this package uses for a key of this type. */
export const signatureAlgorithmOf = (keyType: KeyType): SignatureAlgorithm => OWN_ALGORITHM[keyType]

export function canSign(keyType: KeyType, algorithm: SignatureAlgorithm): boolean {
  if (keyType === 'ed25519' || keyType === 'rsa') return algorithm.startsWith(keyType)
  return algorithm.startsWith('ecdsa')
}

export function encodeSignatureAlgorithm(algorithm: SignatureAlgorithm): Uint8Array<ArrayBuffer> {
  for (const { name, der } of SIGNATURES) if (name === algorithm) return der
  throw new TypeError('the signature algorithm is not one of the known names')
}

/** @param unsupported - The error code for an algorithm that is well-formed, but not accepted. */
export function readSignatureAlgorithm(reader: DerReader, unsupported: IdentityErrorCode): SignatureAlgorithm {
  const start = skipElement(reader, SEQUENCE)
  for (const { name, der } of SIGNATURES) if (isElement(reader, start, reader.at, der)) return name
  checkNamed(reader, start, reader.at)
  throw new IdentityError(
    unsupported,
    `${reader.refusal.document} has a signature algorithm that is not accepted; sign with ECDSA, Ed25519 or RSA PKCS #1 v1.5 and SHA-2`,
  )
}

/** Refuses an algorithm without an object identifier as malformed, so that it is not reported as unsupported. */
function checkNamed({ bytes, refusal }: DerReader, start: number, end: number): void {
  readContent(enter(openDer(bytes, refusal, start, end), SEQUENCE), OBJECT_IDENTIFIER)
}

const EC_KEY = '1.2.840.10045.2.1'
const RSA_KEY = identifier('1.2.840.113549.1.1.1', NULL)
const UNCOMPRESSED = 0x04

// `size` is that of an uncompressed point (SEC 1 section 2.3.3), or of an Ed25519 point (RFC 8032).
const POINT_KEYS = [
  { keyType: 'p256', size: 65, der: identifier(EC_KEY, encodeOid('1.2.840.10045.3.1.7')) },
  { keyType: 'p384', size: 97, der: identifier(EC_KEY, encodeOid('1.3.132.0.34')) },
  { keyType: 'p521', size: 133, der: identifier(EC_KEY, encodeOid('1.3.132.0.35')) },
  { keyType: 'ed25519', size: 32, der: identifier('1.3.101.112') },
] as const

/** The offsets of a SubjectPublicKeyInfo in a document. It ends with the raw key, which begins at `bitsAt`. */
export interface PublicKeyPlace {
  readonly keyType: KeyType
  readonly start: number
  readonly bitsAt: number
  readonly end: number
}

/**
 * Skips a SubjectPublicKeyInfo. It does not check that a point is on its curve: the verifier accepts no signature for
 * such a key.
 *
 * @param unsupported - The error code for a key that is well-formed, but whose type or size is not accepted.
 */
export function skipPublicKey(reader: DerReader, unsupported: IdentityErrorCode): PublicKeyPlace {
  const start = reader.at
  const outer = descend(reader, SEQUENCE)
  const algorithmAt = skipElement(reader, SEQUENCE)
  const algorithmEnd = reader.at
  const bitsAt = skipBitString(reader)
  ascend(reader, outer)
  const end = reader.at

  for (const { keyType, size, der } of POINT_KEYS) {
    if (!isElement(reader, algorithmAt, algorithmEnd, der)) continue
    if (end - bitsAt === size && (keyType === 'ed25519' || reader.bytes[bitsAt] === UNCOMPRESSED))
      return { keyType, start, bitsAt, end }
  }
  const isRsa = isElement(reader, algorithmAt, algorithmEnd, RSA_KEY)
  if (isRsa && isAcceptedRsa(readRsaKey(openDer(reader.bytes, reader.refusal, bitsAt, end))))
    return { keyType: 'rsa', start, bitsAt, end }
  checkNamed(reader, algorithmAt, algorithmEnd)
  throw new IdentityError(
    unsupported,
    `${reader.refusal.document} has a public key that is not accepted; use P-256 or P-384 (named curve, uncompressed), Ed25519, or for a root also P-521 or RSA of 2048 to 8192 bits`,
  )
}

/** Both numbers are big-endian, without leading zeros. */
interface RsaKey {
  readonly modulus: Uint8Array
  readonly exponent: Uint8Array
}

export function readRsaKey(keyBits: DerReader): RsaKey {
  const key = enter(keyBits, SEQUENCE)
  finish(keyBits)
  const modulus = readPositive(key)
  const exponent = readPositive(key)
  if (peekTag(key) === INTEGER) throw fault(key, 'has an RSA key with more than a modulus and an exponent')
  finish(key)
  return { modulus, exponent }
}

function readPositive(reader: DerReader): Uint8Array<ArrayBuffer> {
  const content = readInteger(reader)
  if ((content[0] ?? 0) >= 0x80) throw fault(reader, 'has a negative number in an RSA key')
  return content[0] === 0 ? content.subarray(1) : content
}

function isAcceptedRsa({ modulus, exponent }: RsaKey): boolean {
  const odd = ((modulus[modulus.length - 1] ?? 0) & (exponent[exponent.length - 1] ?? 0) & 1) === 1
  const exponentFits = exponent.length <= 4 && (exponent.length > 1 || (exponent[0] ?? 0) >= 3)
  // The size of the modulus must be a multiple of 8 bits, as in all normal keys. So its top bit must be set.
  const whole = (modulus[0] ?? 0) >= 0x80
  return odd && exponentFits && whole && modulus.length >= MIN_RSA_BYTES && modulus.length <= MAX_RSA_BYTES
}

/**
 * Converts an ECDSA signature from the form of Web Crypto and JWT (IEEE P1363: the halves r and s) to DER (RFC 3279
 * section 2.2.3). Returns `null` if a half is zero, which no valid signature has.
 */
export function encodeEcdsaSignature(raw: Uint8Array): Uint8Array<ArrayBuffer> | null {
  const half = raw.length >>> 1
  const r = measureScalar(raw, 0, half)
  const s = measureScalar(raw, half, raw.length)
  if (r.start === r.end || s.start === s.end) return null
  // Each checked request needs this conversion, so it allocates only the result.
  const total = elementLength(r.length) + elementLength(s.length)
  const der = new Uint8Array(elementLength(total))
  let at = writeHeader(der, 0, SEQUENCE, total)
  for (const { start, end, length } of [r, s]) {
    at = writeHeader(der, at, INTEGER, length) + length
    for (let index = start; index < end; index += 1) der[at - end + index] = raw[index] ?? 0
  }
  return der
}

/** Finds the bytes of a number without its leading zeros, and the length of its DER INTEGER. */
function measureScalar(raw: Uint8Array, from: number, end: number) {
  let start = from
  while (start < end && raw[start] === 0) start += 1
  return { start, end, length: end - start + ((raw[start] ?? 0) >>> 7) }
}
