import { ClusterError } from '../../errors.ts'

const UNIT_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

const MAX_NUMBER_IN_DURATION = 9_999_999

/**
 * Parses `90d`, `12h`, `30m` or `45s`: a whole number and one unit.
 *
 * @param option - The option's name, for error messages.
 */
export function parseDuration(text: string, option = 'a duration'): number {
  const refuse = (why: string): ClusterError => new ClusterError('USAGE', `${option} ${why}`)
  const [, digits, unit] = /^(0|[1-9]\d*)([smhd])$/.exec(text) ?? []
  const unitMs = unit === undefined ? undefined : UNIT_MS[unit]
  if (digits === undefined || unitMs === undefined)
    throw refuse('takes a whole number and a unit, for instance 90d, 12h, 30m or 45s')
  const count = Number(digits)
  if (count === 0) throw refuse('is 0; give a longer time, or leave it out')
  if (count > MAX_NUMBER_IN_DURATION) throw refuse('is too long; give a shorter time')
  return count * unitMs
}

/** Formats a duration for people, with its two largest units. */
export function formatDuration(ms: number): string {
  const sign = ms < 0 ? '-' : ''
  let rest = Math.floor(Math.abs(ms) / 1000)
  const parts: string[] = []
  for (const [unit, seconds] of [
    ['d', 86_400],
    ['h', 3_600],
    ['m', 60],
    ['s', 1],
  ] as const) {
    const count = Math.floor(rest / seconds)
    rest -= count * seconds
    if (count > 0 && parts.length < 2) parts.push(`${count}${unit}`)
  }
  return parts.length === 0 ? '0s' : sign + parts.join(' ')
}
