// The steps that all kinds of new certificates share: the serial number, the extensions, the signature, and a last
// check of the result.

import { checkBytes, equalBytes } from '@leastwise/base'
import { encodeSignatureAlgorithm, signatureAlgorithmOf } from '../certificate/algorithms.ts'
import { type Certificate, ownCertificate } from '../certificate/certificate.ts'
import { readLayout } from '../certificate/certificate-layout.ts'
import {
  BASIC_CONSTRAINTS,
  EXT_KEY_USAGE,
  KEY_USAGE,
  SUBJECT_ALT_NAME,
  SUBJECT_KEY_ID,
} from '../certificate/extensions.ts'
import type { Validity } from '../certificate/validity.ts'
import { BIT_STRING, explicit } from '../der/tags.ts'
import {
  encodeElement,
  encodeOctets,
  encodeOid,
  encodeSequence,
  encodeSigned,
  encodeTime,
  encodeUnsigned,
  TRUE,
} from '../der/writer.ts'
import { IdentityError } from '../errors.ts'
import type { RandomSource, Signer } from '../ports.ts'

export const VERSION_3: Uint8Array<ArrayBuffer> = /* @__PURE__ */ encodeElement(
  /* @__PURE__ */ explicit(0),
  /* @__PURE__ */ encodeUnsigned(/* @__PURE__ */ Uint8Array.of(2)),
)

/** All fields but the times and the serial number are already in DER. */
interface NewCertificate extends Validity {
  readonly serial: Uint8Array
  readonly issuer: Uint8Array
  readonly subject: Uint8Array
  readonly publicKey: Uint8Array
  readonly extensions: readonly Uint8Array[]
}

/** Encodes and signs a certificate (RFC 5280 section 4.1). Those of nodes come from the faster `leaf-template.ts`. */
export async function signCertificate(parts: NewCertificate, signer: Signer): Promise<Certificate> {
  const algorithm = encodeSignatureAlgorithm(signatureAlgorithmOf(signer.keyType))
  const extensions = encodeElement(explicit(3), encodeSequence(...parts.extensions))
  const tbs = encodeSequence(
    VERSION_3,
    encodeUnsigned(parts.serial),
    algorithm,
    parts.issuer,
    encodeSequence(encodeTime(parts.notBefore), encodeTime(parts.notAfter)),
    parts.subject,
    parts.publicKey,
    extensions,
  )
  return readIssued(encodeSigned(tbs, algorithm, await signer.sign(tbs)), parts.publicKey, extensions)
}

/**
 * Parses a certificate that this package has just signed, and returns it only if it has this key and these extensions.
 *
 * An issuer joins parts that are already in DER. A part with further bytes would move the borders of the fields, and
 * could bring its own extensions. `given-object.ts` keeps such parts out. This is the second guard.
 *
 * @param extensions - The whole field in DER, with its tag.
 */
export function readIssued(der: Uint8Array<ArrayBuffer>, publicKey: Uint8Array, extensions: Uint8Array): Certificate {
  const layout = readLayout(der, 'lazy')
  const { key, tbsEnd } = layout
  if (!equalBytes(der.subarray(key.start, key.end), publicKey))
    throw new IdentityError('ISSUED_KEY_MISMATCH', `the new certificate has another key than its request; ${REMEDY}`)
  // The parser allows only the extensions after the key.
  if (!equalBytes(der.subarray(key.end, tbsEnd), extensions))
    throw new IdentityError(
      'ISSUED_EXTENSION_UNEXPECTED',
      `the new certificate has other extensions than its profile; ${REMEDY}`,
    )
  return ownCertificate(der, layout)
}

const REMEDY = 'pass the request as PEM, and change no parsed object'

export const SERIAL_BYTES = 20

export function drawSerial(random: RandomSource): Uint8Array<ArrayBuffer> {
  const serial = random.bytes(SERIAL_BYTES)
  if (serial.length !== SERIAL_BYTES)
    throw new RangeError(`random source gave ${serial.length} bytes instead of ${SERIAL_BYTES}`)
  // Clearing the top bit makes the number positive. Setting the next bit fixes its length.
  serial[0] = ((serial[0] ?? 0) & 0x7f) | 0x40
  return serial
}

/** Makes a serial number from the caller's random bytes. */
export function serialFrom(drawn: Uint8Array): Uint8Array<ArrayBuffer> {
  checkBytes('serial', drawn)
  if (drawn.length !== SERIAL_BYTES) throw new RangeError(`serial must be ${SERIAL_BYTES} bytes, got ${drawn.length}`)
  return drawSerial({ bytes: () => Uint8Array.from(drawn) })
}

export const encodeExtension = (oid: string, value: Uint8Array): Uint8Array<ArrayBuffer> =>
  encodeSequence(encodeOid(oid), encodeOctets(value))

export const encodeCritical = (oid: string, value: Uint8Array): Uint8Array<ArrayBuffer> =>
  encodeSequence(encodeOid(oid), TRUE, encodeOctets(value))

// A key usage has two bytes: the count of unused bits, and the bits.
/** keyCertSign and cRLSign, with the header of their BIT STRING. */
export const CA_KEY_USAGE: Uint8Array<ArrayBuffer> = /* @__PURE__ */ encodeElement(
  BIT_STRING,
  /* @__PURE__ */ Uint8Array.of(1, 0x06),
)
/** Only digitalSignature. */
export const SIGNING_ALONE: Uint8Array = /* @__PURE__ */ Uint8Array.of(7, 0x80)

/** The first extensions of a leaf: its key usage, its extended key usages, and that it is not a CA. */
export const encodeLeafUsages = (keyUsage: Uint8Array, purposes: readonly string[]): readonly Uint8Array[] => [
  encodeCritical(KEY_USAGE, encodeElement(BIT_STRING, keyUsage)),
  encodeExtension(EXT_KEY_USAGE, encodeSequence(...purposes.map(encodeOid))),
  encodeCritical(BASIC_CONSTRAINTS, encodeSequence()),
]

/** The identifier of a request's key is the first 160 bits of its SHA-256 (RFC 7093 section 2, method 1). */
export const KEY_ID_BYTES = 20

const KEY_ID_OID = /* @__PURE__ */ encodeOid(SUBJECT_KEY_ID)
const ALT_NAME_OID = /* @__PURE__ */ encodeOid(SUBJECT_ALT_NAME)

export const encodeSubjectKeyId = (keyId: Uint8Array): Uint8Array<ArrayBuffer> =>
  encodeSequence(KEY_ID_OID, encodeOctets(encodeOctets(keyId)))

export const encodeAltNames = (names: readonly Uint8Array[]): Uint8Array<ArrayBuffer> =>
  encodeSequence(ALT_NAME_OID, encodeOctets(encodeSequence(...names)))
