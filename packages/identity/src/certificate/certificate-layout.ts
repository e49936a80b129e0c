// Validates the DER of a certificate (RFC 5280 section 4.1), and notes where its fields lie.

import {
  ascend,
  type DerReader,
  descend,
  fault,
  finish,
  isElement,
  openDer,
  peekTag,
  type Refusal,
  skipElement,
} from '../der/reader.ts'
import { explicit, INTEGER, SEQUENCE } from '../der/tags.ts'
import { readSmallInteger, readTime, skipBitString, skipInteger } from '../der/values.ts'
import type { SignatureAlgorithm } from '../key-types.ts'
import { encodeSignatureAlgorithm, type PublicKeyPlace, readSignatureAlgorithm, skipPublicKey } from './algorithms.ts'
import { type ExtensionsLayout, readExtensions } from './extensions-layout.ts'
import type { AltName } from './names/alt-names.ts'
import { type DistinguishedName, readName, skipName } from './names/name.ts'

export const CERTIFICATE_REFUSAL: Refusal = { code: 'CERTIFICATE_MALFORMED', document: 'certificate' }

const VERSION_3 = 2
// A serial number is positive, and has at most 20 bytes (RFC 5280 section 4.1.2.2).
const MAX_SERIAL_BYTES = 20

/** The simple fields of a certificate, and the offsets of those that are decoded on demand. */
export interface Layout {
  readonly serialAt: number
  readonly serialEnd: number
  readonly issuerAt: number
  readonly issuerEnd: number
  readonly notBefore: number
  readonly notAfter: number
  readonly subjectAt: number
  readonly key: PublicKeyPlace
  readonly tbsAt: number
  readonly tbsEnd: number
  readonly signatureAlgorithm: SignatureAlgorithm
  readonly signatureAt: number
  readonly extensions: ExtensionsLayout
  /** This field and the following ones cache decoded values. Each is `null` until its first use. */
  issuer: DistinguishedName | null
  subject: DistinguishedName | null
  publicKey: Uint8Array<ArrayBuffer> | null
  altNames: readonly AltName[] | null
  critical: readonly string[] | null
}

const WITH_EXTENSIONS = 'make it again with basic constraints'

/** By default the subject is decoded at once, because everyone but the issuer needs it. */
export function readLayout(der: Uint8Array<ArrayBuffer>, decoding: 'eager' | 'lazy' = 'eager'): Layout {
  const reader = openDer(der, CERTIFICATE_REFUSAL)
  const afterAll = descend(reader, SEQUENCE)
  const tbsAt = reader.at
  const afterBody = descend(reader, SEQUENCE)
  readVersion(reader)
  const serialAt = skipSerial(reader)
  const serialEnd = reader.at
  const innerAt = skipElement(reader, SEQUENCE)
  const innerEnd = reader.at
  const issuerAt = skipName(reader)
  const issuerEnd = reader.at
  const afterValidity = descend(reader, SEQUENCE)
  const notBefore = readTime(reader)
  const notAfter = readTime(reader)
  ascend(reader, afterValidity)
  const subjectAt = reader.at
  const subject = decoding === 'eager' ? readName(reader) : null
  if (subject === null) skipName(reader)
  const key = skipPublicKey(reader, 'CERTIFICATE_UNSUPPORTED')
  // The unique identifiers [1] and [2] are forbidden (RFC 5280 section 4.1.2.8). So the extensions must come next.
  if (reader.at === reader.end) throw fault(reader, 'has no extensions', WITH_EXTENSIONS)
  const afterExtensions = descend(reader, explicit(3))
  const extensions = readExtensions(reader)
  ascend(reader, afterExtensions)
  ascend(reader, afterBody)

  const tbsEnd = reader.at
  const signatureAlgorithm = readSignatureAlgorithm(reader, 'CERTIFICATE_UNSUPPORTED')
  if (!isElement(reader, innerAt, innerEnd, encodeSignatureAlgorithm(signatureAlgorithm)))
    throw fault(reader, 'names two different signature algorithms')
  const signatureAt = skipBitString(reader)
  ascend(reader, afterAll)
  finish(reader)
  return {
    serialAt,
    serialEnd,
    issuerAt,
    issuerEnd,
    notBefore,
    notAfter,
    subjectAt,
    subject,
    key,
    tbsAt,
    tbsEnd,
    signatureAlgorithm,
    signatureAt,
    extensions,
    issuer: null,
    publicKey: null,
    altNames: null,
    critical: null,
  }
}

function readVersion(reader: DerReader): void {
  // Version 1 has no field for the version.
  if (peekTag(reader) === INTEGER) throw fault(reader, 'has the version 1, without extensions', WITH_EXTENSIONS)
  const outer = descend(reader, explicit(0))
  if (readSmallInteger(reader) !== VERSION_3) throw fault(reader, 'has a version other than 3')
  ascend(reader, outer)
}

/** Returns the offset of the number, without a leading zero byte. */
function skipSerial(reader: DerReader): number {
  const start = skipInteger(reader)
  const first = reader.bytes[start] ?? 0
  const magnitudeAt = first === 0 ? start + 1 : start
  if (first >= 0x80 || magnitudeAt === reader.at || reader.at - start > MAX_SERIAL_BYTES) {
    throw fault(
      reader,
      'has a serial number that is not positive or longer than 20 bytes',
      'make it again with another one',
    )
  }
  return magnitudeAt
}
