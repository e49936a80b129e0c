const UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
] as const

export const formatNumber = (count: number): string => String(count).replace(/\B(?=(\d{3})+$)/g, ',')

export const formatCount = (count: number, noun: string, plural = `${noun}s`): string =>
  `${formatNumber(count)} ${count === 1 ? noun : plural}`

/** Formats a duration in the largest unit that fits into it twice. */
export function formatDuration(ms: number): string {
  const [unit, unitMs] = UNITS.find(([, length]) => ms >= 2 * length) ?? ['second', 1000]
  return formatCount(Math.round(ms / unitMs), unit)
}

/** Formats a time as `2026-03-02 09:14:00 UTC`. A manager accepts lifetimes that end after the last possible date. */
export function formatInstant(at: number): string {
  const date = new Date(at)
  return Number.isNaN(date.getTime()) ? 'far in the future' : date.toISOString().replace(/T(.*)\..*/, ' $1 UTC')
}

export function formatRelativeTime(at: number, now: number): string {
  if (Math.abs(at - now) < 1000) return 'just now'
  return at > now ? `in ${formatDuration(at - now)}` : `${formatDuration(now - at)} ago`
}

/** Quotes a word for a POSIX shell, so that a copied command cannot run another command. */
export const quoteForShell = (word: string): string =>
  /^[\w./:=@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
