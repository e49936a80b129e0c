import { isMap, isSet } from 'node:util/types'
import { plainClassOf } from '@leastwise/base'

/** A state object with more fields than this is not copied, because even listing its fields would be expensive. */
const MAX_COPIED_FIELDS = 64
/**
 * One shallow copy of a state copies at most this many entries of arrays, maps and sets in total. That takes a few
 * hundredths of a millisecond.
 */
const MAX_COPIED_ENTRIES = 2048

const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && plainClassOf(value) === 'Object'

/**
 * Returns a function that copies the top level of a large state at a bounded cost: the fields of a record, and short
 * arrays, maps and sets. Counters and sizes in the copy do not change when `evolve` later changes the state in place.
 */
export function createShallowCopier(): (state: unknown) => unknown {
  let isTable = false
  return (state) => {
    let left = MAX_COPIED_ENTRIES
    const fits = (size: number): boolean => size <= left && (left -= size) >= 0
    const copy = (value: unknown): unknown => {
      if (Array.isArray(value)) return fits(value.length) ? value.slice() : value
      if (isMap(value)) return fits(value.size) ? new Map(value) : value
      return isSet(value) && fits(value.size) ? new Set(value) : value
    }
    if (isTable || !isRecord(state)) return copy(state)
    const fields = Object.entries(state)
    isTable = fields.length > MAX_COPIED_FIELDS
    return isTable ? state : Object.fromEntries(fields.map(([name, value]) => [name, copy(value)]))
  }
}
