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
