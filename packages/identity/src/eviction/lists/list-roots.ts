// A machine learns of a root rotation from the signed list of evictions, which it fetches anyway.
// This file puts the roots into that list and reads them back.

import { formatHex, parseHex } from '@leastwise/base'
import type { Eviction } from '../eviction.ts'

// The list has no field for roots. So the PEM of the roots is cut into pieces, and each piece is sent as the eviction
// of a certificate that does not exist. These entries have expired, so they evict nothing. They are part of the
// frozen protocol.

// Specification: roots in the list of a CA
// - content: the PEM of the current root. During a rotation, the new root and its cross-signed copy follow. A CA that
//   has never rotated adds nothing
// - entries: one eviction of a certificate for each 32 bytes of the content. The bytes are its issuer's key identifier
// - serial number: the byte 1, and the position of the entry in two bytes
// - times: from 0 to 1 second. So the entry has expired, and evicts nothing

const CHUNK_BYTES = 32
const EXPIRED = { kind: 'certificate', reason: 'unspecified', at: 0, until: 1000 } as const

export function encodeListRoots(pem: string): readonly Eviction[] {
  const bytes = new TextEncoder().encode(pem)
  return Array.from({ length: Math.ceil(bytes.length / CHUNK_BYTES) }, (_, index) => ({
    ...EXPIRED,
    serial: `01${index.toString(16).padStart(4, '0')}`,
    issuerKeyId: formatHex(bytes.subarray(index * CHUNK_BYTES, (index + 1) * CHUNK_BYTES)),
  }))
}

/** Returns the PEM in the entries of a verified list, or `''`. The entries of a list are sorted by serial number. */
export function decodeListRoots(entries: readonly Eviction[]): string {
  const chunks = entries.map((entry) =>
    entry.kind === 'certificate' && entry.until === EXPIRED.until ? entry.issuerKeyId : '',
  )
  return new TextDecoder().decode(parseHex(chunks.join('')))
}
