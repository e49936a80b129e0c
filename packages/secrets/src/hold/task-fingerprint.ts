// A complete assignment set lists each task again. By its fingerprint, a worker tells whether a task has changed.

import { encodeUnpaddedBase64, isBytes, plainClassOf } from '@leastwise/base'

function describe(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value === 'bigint') return `${value}n`
  if (value === null || value === undefined || typeof value === 'number' || typeof value === 'boolean')
    return String(value)
  if (isBytes(value)) return `bytes(${encodeUnpaddedBase64(value)})`
  if (Array.isArray(value)) return `[${value.map(describe).join()}]`
  const kind = typeof value === 'object' && Object.getPrototypeOf(value) === null ? 'Object' : plainClassOf(value)
  if (kind === 'Date') return `Date(${(value as Date).getTime()})`
  if (kind === 'Map' || kind === 'Set') return `${kind}${describe([...(value as Iterable<unknown>)])}`
  if (kind !== 'Object') throw new TypeError('the value is not plain data')
  return `{${Object.entries(value).map(describe).sort().join()}}`
}

/**
 * Returns a text that is equal for tasks with equal fields. Returns null if that cannot be told, as for a task with a
 * function or a cycle.
 */
export function fingerprintOf(task: object): string | null {
  try {
    return describe(task)
  } catch {
    return null
  }
}
