// Checks the fields of a request. Each function returns the value, or throws.

export const MAX_SECRET_LENGTH = 65_536
export const MAX_COMMAND_LENGTH = 10_000
const WEEK_SECONDS = 7 * 86_400

/** A name has no dot, so it cannot clash with the file or the secret that carries a job. */
export function readName(value: unknown): string {
  if (typeof value === 'string' && /^[a-z][a-z0-9-]{0,39}$/.test(value)) return value
  throw new Error('a zone or a secret needs a name: a letter, and up to 39 more of a-z, 0-9 and -')
}

export function readText(field: string, value: unknown, maxLength: number): string {
  if (typeof value === 'string' && value.length <= maxLength) return value
  throw new Error(`${field} must be a text of at most ${maxLength} characters`)
}

export function readInteger(field: string, value: unknown, min: number, max: number): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value
  throw new Error(`${field} must be a whole number from ${min} to ${max}`)
}

export function readTimeLimit(seconds: unknown = 3600): number {
  return readInteger('the time limit', seconds, 1, WEEK_SECONDS)
}
