/** Reads a time that a host's database may have turned into text or a `Date`. An unreadable time is 0, and so past. */
export function readStoredTime(time: number | null | undefined): number | null {
  if (time === undefined || time === null) return null
  const ms = Number.isNaN(Number(time)) ? Date.parse(String(time)) : Number(time)
  return Number.isNaN(ms) ? 0 : ms
}
