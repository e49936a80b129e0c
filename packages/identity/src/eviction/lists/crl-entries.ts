// Encodes the revoked certificates of a CRL. That is most of the work for a CRL, so the result is kept for each book.

import { concatBytes, parseHex } from '@leastwise/base'
import { SEQUENCE } from '../../der/tags.ts'
import { encodeElement, encodeSequence, encodeTime, encodeUnsigned } from '../../der/writer.ts'
import { IdentityError } from '../../errors.ts'
import { encodeExtension } from '../../issuing/new-certificate.ts'
import type { CertificateEviction, Eviction } from '../eviction.ts'
import { checkEviction, REASON_CODES } from '../eviction-codec.ts'

/**
 * The maximum number of entries in a CRL. This many entries of about 40 bytes fit into a DER length of three bytes. For
 * more entries, use the eviction lists.
 */
// Limit: entries of a CRL. Beyond it: `CRL_TOO_LARGE`.
export const MAX_CRL_ENTRIES = 250_000

const REASON_CODE = '2.5.29.21'
const ENUMERATED = 0x0a

/** The encoded entries of a CRL. They suit each CRL whose `thisUpdate` is between the two times, or equal to one. */
export interface CrlEntries {
  /** It is empty without entries, because the CRL then omits the list (RFC 5280 section 5.1.2.6). */
  readonly der: Uint8Array
  readonly count: number
  readonly usableFrom: number
  readonly usableUntil: number
}

/** The reason code is omitted if the reason is "unspecified" (RFC 5280 section 5.3.1). */
function encodeEntryExtensions(reason: CertificateEviction['reason']): Uint8Array {
  if (reason === 'unspecified') return new Uint8Array()
  const code = encodeElement(ENUMERATED, Uint8Array.of(REASON_CODES[reason]))
  return encodeSequence(encodeExtension(REASON_CODE, code))
}

function encodeEntries(entries: readonly CertificateEviction[], thisUpdate: number): Uint8Array[] {
  // Thousands of entries have only a few reasons, so each reason is encoded once.
  const extensionsByReason = new Map<string, Uint8Array>()
  return entries.map(({ serial, at, reason }) => {
    const extensions = extensionsByReason.get(reason) ?? encodeEntryExtensions(reason)
    extensionsByReason.set(reason, extensions)
    // `thisUpdate` is often backdated for slow clocks, and no entry may be later than the CRL itself.
    return encodeSequence(encodeUnsigned(parseHex(serial)), encodeTime(Math.min(at, thisUpdate)), extensions)
  })
}

/** Returns one entry for each serial number. The entries are sorted, so that equal evictions give equal CRLs. */
function entriesFor(evictions: Iterable<Eviction>, issuerKeyId: string, thisUpdate: number): CertificateEviction[] {
  const entries = new Map<string, CertificateEviction>()
  for (const eviction of evictions) {
    checkEviction(eviction)
    if (eviction.kind !== 'certificate' || eviction.until < thisUpdate) continue
    if (eviction.issuerKeyId === null || eviction.issuerKeyId === issuerKeyId) entries.set(eviction.serial, eviction)
  }
  return [...entries.values()].sort((a, b) => (a.serial < b.serial ? -1 : 1))
}

/**
 * Returns the time after which the entries must be encoded again. That is when the first one expires, or when all that
 * are dated back to `thisUpdate` can get their own dates.
 */
function endOfUse(entries: readonly CertificateEviction[], thisUpdate: number): number {
  const firstExpiry = entries.reduce((earliest, { until }) => Math.min(earliest, until), Infinity)
  const lastEvictedAt = entries.reduce((latest, { at }) => Math.max(latest, at), -Infinity)
  return lastEvictedAt > thisUpdate ? Math.min(firstExpiry, lastEvictedAt - 1) : firstExpiry
}

export function encodeCrlEntries(evictions: Iterable<Eviction>, issuerKeyId: string, thisUpdate: number): CrlEntries {
  const entries = entriesFor(evictions, issuerKeyId, thisUpdate)
  if (entries.length > MAX_CRL_ENTRIES) {
    throw new IdentityError(
      'CRL_TOO_LARGE',
      `a CRL must have at most ${MAX_CRL_ENTRIES} entries; let your nodes check signed eviction lists in place of a CRL`,
    )
  }
  const encoded = concatBytes(encodeEntries(entries, thisUpdate))
  const der = entries.length === 0 ? encoded : encodeElement(SEQUENCE, encoded)
  return { der, count: entries.length, usableFrom: thisUpdate, usableUntil: endOfUse(entries, thisUpdate) }
}
