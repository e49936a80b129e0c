import { decodeBase64 as decodeCanonicalBase64, parseHex } from '@leastwise/base'
import { TrustError } from '../errors.ts'
import type { Json, JsonObject } from './json.ts'

const HEX = /^(?:[0-9a-f]{2})+$/i
const SHA256 = /^[0-9a-f]{64}$/i
const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/

const refuse = (what: string): TrustError => new TrustError('METADATA_MALFORMED', `metadata has no ${what}`)

export const isObject = (value: Json | undefined): value is JsonObject => value instanceof Map
export const isList = (value: Json | undefined): value is readonly Json[] => Array.isArray(value)

/** Returns the member `name`, which must be an object. Otherwise it throws `METADATA_MALFORMED`. */
export function objectIn(members: JsonObject, name: string): JsonObject {
  const value = members.get(name)
  if (!isObject(value)) throw refuse(`object "${name}"`)
  return value
}

export function listIn(members: JsonObject, name: string): readonly Json[] {
  const value = members.get(name)
  if (!isList(value)) throw refuse(`list "${name}"`)
  return value
}

export function textIn(members: JsonObject, name: string): string {
  const value = members.get(name)
  if (typeof value !== 'string') throw refuse(`text "${name}"`)
  return value
}

/**
 * Throws `METADATA_MALFORMED` for a member that is not in `names`. Such a member cannot be ignored: it may be a
 * restriction that was mistyped, or that a later release has added.
 */
export function checkMembers(given: Iterable<string>, names: readonly string[], what: string): void {
  const other = [...given].find((name) => !names.includes(name))
  if (other !== undefined)
    throw new TrustError(
      'METADATA_MALFORMED',
      `${what} has no member ${JSON.stringify(other.slice(0, 64))}; it has ${names.join(', ')}`,
    )
}

/** Returns the member `name`, which must be an integer of at least `least`. */
export function countIn(members: JsonObject, name: string, least: number): number {
  const value = members.get(name)
  if (typeof value !== 'number' || value < least) throw refuse(`number "${name}" of at least ${least}`)
  return value
}

/** Returns the member `name`, which must be a list of strings without duplicates. */
export function namesIn(members: JsonObject, name: string): readonly string[] {
  const names = listIn(members, name)
  if (!names.every((value) => typeof value === 'string') || new Set(names).size !== names.length)
    throw refuse(`list "${name}" of texts that differ`)
  return names
}

/** Decodes hexadecimal text. Returns `null` if it is invalid. */
export const decodeHex = (text: string): Uint8Array<ArrayBuffer> | null => (HEX.test(text) ? parseHex(text) : null)

/** Whether the text is a SHA-256 in hex. */
export const isSha256 = (text: string): boolean => SHA256.test(text)

/** Decodes base64 with padding (RFC 4648 section 4). Returns `null` if the text is invalid. */
export function decodeBase64(text: string): Uint8Array<ArrayBuffer> | null {
  if (!BASE64.test(text)) return null
  // Other writers may leave bits set before the padding. With zeros in place of the padding, these bits are cut off.
  const bytes = decodeCanonicalBase64(text.replaceAll('=', 'A'))
  return bytes?.slice(0, Math.floor((text.replace(/=+$/, '').length * 6) / 8)) ?? null
}
