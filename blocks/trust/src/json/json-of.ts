import { checkAwaited } from '@leastwise/base'
import type { Json, JsonObject } from './json.ts'

/**
 * Converts plain data to {@link Json}. Members that are `undefined` are left out. A `Map` is taken as it is, because it
 * is already the result of this function or of the parser.
 *
 * @throws TypeError for a value that metadata cannot hold, such as a number that is not a safe integer, a function, or
 *   a string with an unpaired surrogate.
 */
export function jsonOf(value: unknown): Json {
  if (value === null || typeof value === 'boolean') return value
  if (typeof value === 'string' && !/\p{Surrogate}/u.test(value)) return value
  if (typeof value === 'number' && Number.isSafeInteger(value)) return value === 0 ? 0 : value
  if (Array.isArray(value)) return value.map(jsonOf)
  if (value instanceof Map) return value as JsonObject
  if (typeof value !== 'object') throw new TypeError('metadata holds texts, exact integers, lists and objects')
  checkAwaited('a member of metadata', value)
  const members = Object.entries(value).filter(([, member]) => member !== undefined)
  return new Map(members.map(([name, member]) => [name, jsonOf(member)]))
}
