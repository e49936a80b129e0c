// The stored form of the events and states of a manager and of applications. It is JSON, with type tags for bytes, dates,
// big integers, maps and sets.

import { isDate, isMap, isSet } from 'node:util/types'
import { plainClassOf } from '@leastwise/base'

type Json = null | boolean | number | string | Json[] | { [key: string]: Json }

export const BYTES_TAG = '$bytes'
export const MAP_TAG = '$map'
export const SET_TAG = '$set'
const BIGINT_TAG = '$big'
export const PLAIN_OBJECT_OR_DATE_TAG = '$plain'
export const TYPE_TAGS: ReadonlySet<string> = new Set([
  BYTES_TAG,
  MAP_TAG,
  SET_TAG,
  BIGINT_TAG,
  PLAIN_OBJECT_OR_DATE_TAG,
])

function formatDate(date: Date): string {
  if (Number.isNaN(date.getTime())) throw new TypeError('an invalid date cannot be kept')
  return date.toISOString()
}

export const isPlainObject = (value: object): value is Readonly<Record<string, unknown>> =>
  plainClassOf(value) === 'Object' || Object.getPrototypeOf(value) === null

function toJson(value: unknown): Json {
  if (value === null || typeof value === 'boolean' || typeof value === 'string') return value
  if (typeof value === 'number') {
    if (!Number.isFinite(value)) throw new TypeError(`${value} cannot be kept; give a finite number`)
    return value
  }
  if (typeof value === 'bigint') return { [BIGINT_TAG]: value.toString() }
  // Dates use the same tag as plain objects. The tagged value is a date if it is a string.
  if (isDate(value)) return { [PLAIN_OBJECT_OR_DATE_TAG]: formatDate(value) }
  if (value instanceof Uint8Array) return { [BYTES_TAG]: Buffer.from(value).toString('base64') }
  if (isMap(value)) return { [MAP_TAG]: [...value].map(([key, item]) => [toJson(key), toJson(item)]) }
  if (isSet(value)) return { [SET_TAG]: [...value].map(toJson) }
  if (Array.isArray(value)) return value.map(toJson)
  if (typeof value === 'object' && isPlainObject(value)) {
    // Each log entry comes here, and `Object.fromEntries` is slow.
    const object: Record<string, Json> = {}
    let hasTag = false
    for (const [key, item] of Object.entries(value)) {
      if (item === undefined) continue
      hasTag ||= TYPE_TAGS.has(key)
      // An assignment fails for `__proto__`, and for each field of a frozen `Object.prototype`.
      if (key in object) Object.defineProperty(object, key, { value: toJson(item), enumerable: true })
      else object[key] = toJson(item)
    }
    // An object with a key that equals a type tag is wrapped in `PLAIN_OBJECT_OR_DATE_TAG`. Otherwise it would be
    // decoded as another type.
    return hasTag ? { [PLAIN_OBJECT_OR_DATE_TAG]: object } : object
  }
  throw new TypeError(
    `${typeof value === 'object' ? value.constructor.name : typeof value} cannot be kept; give strings, numbers, lists and plain objects`,
  )
}

/**
 * Whether plain JSON represents the value exactly. Most events have only strings and numbers, and need no tagged copy.
 */
function isJson(value: unknown): boolean {
  if (typeof value !== 'object')
    return typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)
  if (value === null) return true
  // `every` skips the holes of a sparse array, and `includes` finds them.
  if (Array.isArray(value)) return value.every(isJson) && !value.includes(undefined)
  if (!isPlainObject(value)) return false
  for (const key of Object.keys(value)) {
    const item = value[key]
    if (TYPE_TAGS.has(key) || !(item === undefined || isJson(item))) return false
  }
  return true
}

const withTags = (value: unknown): unknown => (isJson(value) ? value : toJson(value))

/** Returns the encoding of a value as text. In a list of events, only those that need tags are copied. */
export const stringifyTagged = (value: unknown): string =>
  JSON.stringify(Array.isArray(value) ? value.map(withTags) : withTags(value))

/** Changes the object in place. `JSON.parse` has made each key an own field, also `__proto__`. */
function objectFromJson(json: Record<string, unknown>, keys = Object.keys(json)): unknown {
  for (const key of keys) {
    const item = json[key] as Json
    if (typeof item === 'object') json[key] = fromJson(item)
  }
  return json
}

function decodeTaggedValue(tag: string, item: Json): unknown {
  if (tag === BYTES_TAG && typeof item === 'string') return new Uint8Array(Buffer.from(item, 'base64'))
  if (tag === BIGINT_TAG && typeof item === 'string' && /^-?\d+$/.test(item)) return BigInt(item)
  if (tag === SET_TAG && Array.isArray(item)) return new Set(item.map(fromJson))
  if (tag === PLAIN_OBJECT_OR_DATE_TAG && typeof item === 'string') return new Date(item)
  if (tag === PLAIN_OBJECT_OR_DATE_TAG && typeof item === 'object' && item !== null && !Array.isArray(item))
    return objectFromJson(item)
  if (tag === MAP_TAG && Array.isArray(item)) {
    return new Map(
      item.map((pair) => {
        if (!Array.isArray(pair) || pair.length !== 2) throw new SyntaxError('an entry of a map is not a pair')
        return [fromJson(pair[0] ?? null), fromJson(pair[1] ?? null)] as const
      }),
    )
  }
  throw new SyntaxError('a value does not fit its tag')
}

function fromJson(json: Json): unknown {
  if (json === null || typeof json !== 'object') return json
  if (Array.isArray(json)) return json.map(fromJson)
  const keys = Object.keys(json)
  const tag = keys.find((key) => TYPE_TAGS.has(key))
  if (tag === undefined) return objectFromJson(json, keys)
  if (keys.length > 1) throw new SyntaxError('a tag has further fields')
  return decodeTaggedValue(tag, json[tag] ?? null)
}

/** Each tag begins with this. Most texts have no tag, and are plain JSON. */
export const mayHaveTag = (text: string): boolean => text.includes('"$')

/** Returns a new copy of the value that {@link stringifyTagged} has encoded. */
export function parseTagged(text: string): unknown {
  const json = JSON.parse(text) as Json
  return mayHaveTag(text) ? fromJson(json) : json
}
