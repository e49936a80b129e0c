import { formatHex, parseHex } from '@leastwise/base'
import { encodeSignatureAlgorithm, signatureAlgorithmOf } from '../../certificate/algorithms.ts'
import { AUTHORITY_KEY_ID } from '../../certificate/extensions.ts'
import { formatPem } from '../../certificate/pem.ts'
import { explicit, implicit } from '../../der/tags.ts'
import { encodeElement, encodeSequence, encodeSigned, encodeTime, encodeUnsigned } from '../../der/writer.ts'
import { IdentityError } from '../../errors.ts'
import type { Authority } from '../../issuing/authority.ts'
import { encodeExtension } from '../../issuing/new-certificate.ts'
import type { CrlEntries } from './crl-entries.ts'

/** Options of {@link createCrl}. */
export interface CrlOptions {
  /**
   * The CRL number. It must increase with each CRL of the issuer, even if the entries are unchanged (RFC 5280 section
   * 5.2.3). Use the current time in milliseconds, or the last number plus one if that is higher. The `sequence` of the
   * eviction book and the time in seconds are not suitable, because two CRLs can share them.
   */
  readonly number: number
  /** The time at which this CRL is issued, in epoch milliseconds. A later eviction gets this time as its date. */
  readonly thisUpdate: number
  /** The time by which the next CRL will be issued, in epoch milliseconds. */
  readonly nextUpdate: number
}

/** A certificate revocation list. */
export interface Crl {
  readonly der: Uint8Array<ArrayBuffer>
  /** The CRL in PEM with the label `X509 CRL`, which OpenSSL and Node expect. */
  readonly pem: string
  readonly entries: number
}

const CRL_NUMBER = '2.5.29.20'
const VERSION_2 = 1

function encodeNumber(value: number): Uint8Array {
  const hex = value.toString(16)
  return encodeUnsigned(parseHex(hex.length % 2 === 0 ? hex : `0${hex}`))
}

/** Signs a CRL of version 2. `entriesOf` encodes the revoked certificates of the issuer with this key identifier. */
export async function signCrl(
  { certificate, signer }: Pick<Authority, 'certificate' | 'signer'>,
  entriesOf: (issuerKeyId: string) => CrlEntries,
  { number, thisUpdate, nextUpdate }: CrlOptions,
): Promise<Crl> {
  if (!Number.isSafeInteger(number) || number < 0) throw new RangeError('number must be a whole number')
  if (!(nextUpdate > thisUpdate) || !Number.isFinite(nextUpdate))
    throw new RangeError('nextUpdate must be after thisUpdate')
  const { subjectKeyId } = certificate
  if (subjectKeyId === null || certificate.keyUsage?.includes('cRLSign') !== true) {
    throw new IdentityError(
      'CRL_ISSUER_UNFIT',
      'the authority may not sign CRLs; use a root or intermediate with that key usage',
    )
  }
  const entries = entriesOf(formatHex(subjectKeyId))
  const algorithm = encodeSignatureAlgorithm(signatureAlgorithmOf(signer.keyType))
  const extensions = encodeSequence(
    encodeExtension(AUTHORITY_KEY_ID, encodeSequence(encodeElement(implicit(0), subjectKeyId))),
    encodeExtension(CRL_NUMBER, encodeNumber(number)),
  )
  const tbs = encodeSequence(
    encodeUnsigned(Uint8Array.of(VERSION_2)),
    algorithm,
    certificate.subject.der,
    encodeTime(thisUpdate),
    encodeTime(nextUpdate),
    entries.der,
    encodeElement(explicit(0), extensions),
  )
  const der = encodeSigned(tbs, algorithm, await signer.sign(tbs))
  return { der, pem: formatPem('X509 CRL', der), entries: entries.count }
}

/** The largest acceptable difference between the clocks of a node and its managers: five minutes, as in Kerberos. */
export const SKEW_TOLERANCE_MS = 300_000
