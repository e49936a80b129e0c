import { INTEGER, SEQUENCE } from '../der/tags.ts'
import { elementLength, writeHeader } from '../der/writer.ts'

/** Finds the bytes of a number without its leading zeros, and the length of its DER INTEGER. */
function measureScalar(raw: Uint8Array, from: number, end: number) {
  let start = from
  while (start < end && raw[start] === 0) start += 1
  return { start, end, length: end - start + ((raw[start] ?? 0) >>> 7) }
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
