import { toBytes } from '../arguments/argument-checks.ts'
import { isBytes } from '../realms.ts'

/** Compares two byte strings, in a time that depends only on their lengths. */
export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false
  let difference = 0
  for (let at = 0; at < a.length; at += 1) difference |= (a[at] ?? 0) ^ (b[at] ?? 0)
  return difference === 0
}

/** Copies all parts into one new array. */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  // A string would be copied as zeros.
  if (!parts.every(isBytes)) return concatBytes((parts as readonly unknown[]).map((one) => toBytes('binary data', one)))
  let length = 0
  for (const part of parts) length += part.length
  const out = new Uint8Array(length)
  let at = 0
  for (const part of parts) {
    out.set(part, at)
    at += part.length
  }
  return out
}
