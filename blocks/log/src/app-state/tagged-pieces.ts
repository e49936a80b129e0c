// Measures and writes the text of `tagged-json.ts` for a large value, without holding that text in the heap.

import { isMap, isSet } from 'node:util/types'
import { PIECE_LENGTH, type PutText, putBase64String, putJsonString } from './large-text.ts'
import {
  BYTES_TAG,
  isPlainObject,
  MAP_TAG,
  PLAIN_OBJECT_OR_DATE_TAG,
  SET_TAG,
  stringifyTagged,
  TYPE_TAGS,
} from './tagged-json.ts'

/** Returns a size that the text of a value has at least. The count stops as soon as it exceeds `maxBytes`. */
export function measureTagged(value: unknown, maxBytes: number): number {
  if (typeof value === 'string') return value.length + '""'.length
  if (typeof value === 'number') return Number.isSafeInteger(value) ? 1 : String(value).length
  if (typeof value !== 'object' || value === null) return 'null'.length
  if (value instanceof Uint8Array) return Math.floor((value.length * 4) / 3) + `{"${BYTES_TAG}":""}`.length
  // Each member is followed by a comma, or by the closing bracket.
  let bytes = '['.length
  if (Array.isArray(value) || isSet(value) || isMap(value)) {
    for (const item of value) {
      bytes += measureTagged(item, maxBytes - bytes) + ','.length
      if (bytes > maxBytes) break
    }
  } else if (isPlainObject(value)) {
    for (const key of Object.keys(value)) {
      const item = value[key]
      if (item !== undefined) bytes += key.length + '"":,'.length + measureTagged(item, maxBytes - bytes)
      if (bytes > maxBytes) break
    }
  }
  return bytes
}

/** Writes an array, or the items of a set, or the pairs of a map. Small items are encoded together, which is faster. */
function putList(items: Iterable<unknown>, put: PutText): void {
  let separator = ''
  let batch: unknown[] = []
  let batchBytes = 0
  const putBatch = (): void => {
    if (batch.length === 0) return
    put(separator + stringifyTagged(batch).slice(1, -1))
    separator = ','
    batch = []
    batchBytes = 0
  }
  put('[')
  for (const item of items) {
    const bytes = measureTagged(item, PIECE_LENGTH)
    if (batchBytes + bytes > PIECE_LENGTH) putBatch()
    if (bytes > PIECE_LENGTH) {
      put(separator)
      putTagged(item, put)
      separator = ','
    } else {
      batch.push(item)
      batchBytes += bytes
    }
  }
  putBatch()
  put(']')
}

function putFields(object: Readonly<Record<string, unknown>>, keys: readonly string[], put: PutText): void {
  let separator = ''
  put('{')
  for (const key of keys) {
    put(`${separator}${JSON.stringify(key)}:`)
    putTagged(object[key], put)
    separator = ','
  }
  put('}')
}

/** Writes the result of `stringifyTagged` in pieces. The value must have no array with a hole. */
export function putTagged(value: unknown, put: PutText): void {
  const putWithTag = (tag: string, putContent: () => void): void => {
    put(`{"${tag}":`)
    putContent()
    put('}')
  }
  if (measureTagged(value, PIECE_LENGTH) <= PIECE_LENGTH) put(stringifyTagged(value))
  else if (typeof value === 'string') putJsonString(value, put)
  else if (value instanceof Uint8Array) putWithTag(BYTES_TAG, () => putBase64String(value, put))
  else if (isMap(value)) putWithTag(MAP_TAG, () => putList(value, put))
  else if (isSet(value)) putWithTag(SET_TAG, () => putList(value, put))
  else if (Array.isArray(value)) putList(value, put)
  else {
    // Of all other values, only a plain object can measure that much.
    const object = value as Readonly<Record<string, unknown>>
    const keys = Object.keys(object).filter((key) => object[key] !== undefined)
    const hasTag = keys.some((key) => TYPE_TAGS.has(key))
    if (hasTag) putWithTag(PLAIN_OBJECT_OR_DATE_TAG, () => putFields(object, keys, put))
    else putFields(object, keys, put)
  }
}
