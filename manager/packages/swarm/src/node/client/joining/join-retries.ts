import { TunnelError } from '../../../errors.ts'
import type { Clock } from '../../../ports.ts'
import { errorCodeForEvent } from '../../../wire/status.ts'

/** The number of attempts after which `joinCluster` fails or waits for a manager. Docker's nodes use the same number. */
export const JOIN_ATTEMPTS = 5

/** The pause between two join attempts, in milliseconds. */
export const JOIN_PAUSE_MS = 2000

/** The error codes after which a join is retried. Any other error would occur again on a retry. */
const RETRYABLE_CODES: ReadonlySet<string> = new Set([
  'JOIN_DELAYED',
  'MANAGER_UNREACHABLE',
  'REGISTRATION_LIMIT',
  'SESSION_UNKNOWN',
])

/** The options of a join that decide on its retries. */
interface RetryOptions {
  readonly addresses: readonly [string, ...string[]]
  readonly waitForManagerMs?: number | undefined
  readonly findManagers?: (() => readonly string[]) | undefined
  readonly onFailed?: (failure: { readonly code: string; readonly address: string; readonly retryInMs: number }) => void
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** One series of attempts at the same addresses. */
interface Round {
  readonly addresses: readonly [string, ...string[]]
  readonly queue: string[]
  attemptsLeft: number
  /** The refusal of a URL whose server may be starting. */
  starting: TunnelError | null
}

const beginRound = (addresses: Round['addresses']): Round => ({
  addresses,
  queue: [...addresses],
  attemptsLeft: Math.max(JOIN_ATTEMPTS, addresses.length),
  starting: null,
})

/**
 * Notes a failed attempt.
 *
 * @returns The pause before the next attempt, or the error that ends the round.
 */
function noteFailure(round: Round, address: string, error: unknown): { pauseMs: number } | { error: unknown } {
  const isRetryable = RETRYABLE_CODES.has(errorCodeForEvent(error))
  if (error instanceof TunnelError && !isRetryable) {
    // This refusal comes from a web server, and not from the cluster. So another address may work.
    if (error.mayBeStarting) round.starting = error
    return round.queue.length === 0 ? { error: round.starting ?? error } : { pauseMs: 0 }
  }
  round.attemptsLeft -= 1
  if (round.attemptsLeft === 0 || !isRetryable) return { error }
  round.queue.push(address)
  return { pauseMs: JOIN_PAUSE_MS }
}

/**
 * Whether no manager answers, a manager delays the join, a URL answers as a server does while it starts, or the source
 * of JWTs has failed with an error that has `isTransient`.
 */
const isWorthWaiting = (error: unknown): boolean =>
  ['JOIN_DELAYED', 'MANAGER_UNREACHABLE'].includes(errorCodeForEvent(error)) ||
  (error instanceof TunnelError && error.mayBeStarting) ||
  (error instanceof Error && 'isTransient' in error)

/** Tries the addresses in turn. A round that finds no manager is repeated until `waitForManagerMs` has passed. */
export async function retryJoin<T>(options: RetryOptions, attempt: (address: string) => Promise<T>): Promise<T> {
  const { waitForManagerMs = 0, findManagers, onFailed, clock, signal } = options
  const until = waitForManagerMs === 0 ? Number.NEGATIVE_INFINITY : clock.now() + waitForManagerMs
  const pause = async (error: unknown, address: string, retryInMs: number): Promise<void> => {
    onFailed?.({ code: errorCodeForEvent(error), address, retryInMs })
    if (retryInMs > 0) await clock.sleep(retryInMs, { signal })
  }
  for (let round = beginRound(options.addresses); ;) {
    const address = round.queue.shift() ?? round.addresses[0]
    try {
      return await attempt(address)
    } catch (error) {
      signal.throwIfAborted()
      const next = noteFailure(round, address, error)
      if ('pauseMs' in next) await pause(error, address, next.pauseMs)
      else if (isWorthWaiting(next.error) && clock.now() < until) {
        await pause(next.error, round.addresses.join(), JOIN_PAUSE_MS)
        const [first, ...others] = findManagers?.() ?? []
        round = beginRound(first === undefined ? round.addresses : [first, ...others])
      } else throw next.error
    }
  }
}
