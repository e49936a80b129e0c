import { warnUnchecked } from './unchecked.ts'

/** Only the application knows in which zone it has written a time that names none. */
export function parseStoredTime(text: string): number {
  const ms = Date.parse(text)
  if (Math.abs(ms - Date.parse(`${text}Z`)) > 0 && /\d[ T][\d:.]+$/.test(text))
    warnUnchecked('a stored time has no time zone, and is read as local; store epoch milliseconds')
  return ms
}

/**
 * Reads a time that an application's database may have turned into text, a `bigint` or a `Date`. An absent time is
 * `null`. An unreadable time is 0, and so it has passed.
 */
export function readStoredTime(time: bigint | Date | number | string | null | undefined): number | null {
  if (time === undefined || time === null) return null
  const ms = Number(time)
  return Number.isNaN(ms) ? parseStoredTime(String(time)) || 0 : ms
}
