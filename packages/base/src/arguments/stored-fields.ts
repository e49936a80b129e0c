// An application's database may return the fields of an event with other types than it was given.

import { tagOf } from '../realms.ts'

const DECIMAL = /^(?:0|[1-9]\d*)(?:\.\d+)?$/
const ISO_DATE = /^\d{4}-\d\d-\d\d/

function numberOf(value: unknown): number {
  if (tagOf(value) === 'Date') return Number(value)
  const text = String(value)
  if (DECIMAL.test(text)) return Number(text)
  return ISO_DATE.test(text) ? Date.parse(text) : Number.NaN
}

/**
 * Converts these fields from text, a `bigint` or a `Date` to numbers. An absent or unreadable field stays as it is. The
 * row is copied only if a field changes.
 */
export function withStoredNumbers<Row extends object>(row: Row, names: readonly string[]): Row {
  let read = row
  for (const name of names) {
    const value = (row as Readonly<Record<string, unknown>>)[name] ?? 0
    if (typeof value === 'number') continue
    const number = numberOf(value)
    if (!Number.isNaN(number)) read = { ...read, [name]: number }
  }
  return read
}

/** Reads a boolean. SQLite and MySQL return 1 for `true`, and Redis returns text. */
export const isStoredTrue = (flag: unknown): boolean => flag === 'true' || Number(flag) === 1

/**
 * Reads a time that an application's database may have turned into text, a `bigint` or a `Date`. An absent time is
 * `null`. An unreadable time is 0, and so it has passed. Text without an offset is local time, because drivers such
 * as `pg` and `mysql2` write a `Date` so.
 */
export function readStoredTime(time: bigint | Date | number | string | null | undefined): number | null {
  if (time === undefined || time === null) return null
  const ms = Number(time)
  return Number.isNaN(ms) ? Date.parse(String(time)) || 0 : ms
}
