const UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1000],
] as const

/** Formats a duration for messages, rounded down to one unit: `89 days`, `36 hours`. */
export function inWords(ms: number): string {
  const [name, unitMs] = UNITS.find(([, unit]) => ms >= 2 * unit) ?? ['second', 1000]
  const count = Math.max(0, Math.floor(ms / unitMs))
  return `${count} ${name}${count === 1 ? '' : 's'}`
}

/** Formats epoch milliseconds for messages, in ISO 8601 without fractions of a second. */
export const atTime = (instant: number): string => new Date(instant).toISOString().replace(/\.\d+Z$/, 'Z')
