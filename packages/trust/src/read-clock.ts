import { wrongArgument } from '@leastwise/base'

/** Reads a host's clock. `null` or an empty string would count as 1970, when nothing had expired yet. */
export function readClock(clock: { readonly now: () => number }): number {
  const now: unknown = clock.now()
  if (now === null || now === '') throw wrongArgument('the result of now()', 'a number of milliseconds since 1970', now)
  return now as number
}
