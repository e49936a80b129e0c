import { checkBytes } from '@leastwise/base'
import { encodeSignatureAlgorithm, signatureAlgorithmOf } from '../certificate/algorithms.ts'
import type { Certificate } from '../certificate/certificate.ts'
import type { Validity } from '../certificate/validity.ts'
import { BIT_STRING, explicit } from '../der/tags.ts'
import { encodeElement, encodeSequence, encodeSigned, encodeTime, encodeUnsigned } from '../der/writer.ts'
import type { RandomSource, Signer } from '../ports.ts'
import { readIssued } from './read-issued.ts'

export const SERIAL_BYTES = 20
export const VERSION_3: Uint8Array<ArrayBuffer> = encodeElement(explicit(0), encodeUnsigned(Uint8Array.of(2)))
/** The encoded key usage of a CA: keyCertSign and cRLSign. These are bits 5 and 6, with one unused bit. */
export const CA_KEY_USAGE: Uint8Array<ArrayBuffer> = encodeElement(BIT_STRING, Uint8Array.of(1, 0x06))

/**
 * Generates a random serial number. It is always positive, and always has the same length.
 *
 * @throws RangeError if the random source does not return {@link SERIAL_BYTES} bytes.
 */
export function drawSerial(random: RandomSource): Uint8Array<ArrayBuffer> {
  const serial = random.bytes(SERIAL_BYTES)
  if (serial.length !== SERIAL_BYTES)
    throw new RangeError(`random source gave ${serial.length} bytes instead of ${SERIAL_BYTES}`)
  // Clearing the top bit makes the number positive. Setting the next bit fixes its length.
  serial[0] = ((serial[0] ?? 0) & 0x7f) | 0x40
  return serial
}

/**
 * Converts random bytes from the caller into a serial number, as {@link drawSerial} does.
 *
 * @throws RangeError unless `drawn` has {@link SERIAL_BYTES} bytes.
 */
export function serialFrom(drawn: Uint8Array): Uint8Array<ArrayBuffer> {
  checkBytes('serial', drawn)
  if (drawn.length !== SERIAL_BYTES) throw new RangeError(`serial must be ${SERIAL_BYTES} bytes, got ${drawn.length}`)
  return drawSerial({ bytes: () => Uint8Array.from(drawn) })
}

/**
 * The fields of a certificate for {@link signCertificate}. All are already in DER, except the times and the serial
 * number.
 */
export interface NewCertificate extends Validity {
  /** The serial number, from {@link drawSerial}. */
  readonly serial: Uint8Array
  readonly issuer: Uint8Array
  readonly subject: Uint8Array
  readonly publicKey: Uint8Array
  readonly extensions: readonly Uint8Array[]
}

/**
 * Encodes and signs a certificate (RFC 5280 section 4.1). Node certificates do not use this function: they are issued
 * in large numbers from a faster template.
 */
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
