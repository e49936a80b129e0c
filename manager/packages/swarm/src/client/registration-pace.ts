import { MAX_REGISTRATIONS, REGISTRATION_WINDOW_MS } from '../manager/sessions.ts'

/**
 * Tracks the times at which a node has recently opened sessions. The times are epoch milliseconds on the node's clock.
 */
export interface RegistrationRateLimit {
  /** Records a registration that a manager has accepted. Call it when the answer arrives. */
  readonly note: (now: number) => void
  /**
   * Returns how many milliseconds to wait until a manager accepts the next registration, at most
   * {@link REGISTRATION_WINDOW_MS}.
   */
  readonly pauseMs: (now: number) => number
}

/**
 * Keeps a node's registrations within the manager's limit ({@link MAX_REGISTRATIONS}). After a refused registration,
 * the node would lose its current session and have no session for some seconds. A single root rotation already makes a
 * node register three times.
 */
export function createRegistrationRateLimit(): RegistrationRateLimit {
  const latest: number[] = []
  return {
    note: (now) => {
      latest.push(now)
      if (latest.length > MAX_REGISTRATIONS) latest.shift()
    },
    pauseMs: (now) => {
      const [oldest] = latest
      if (oldest === undefined || latest.length < MAX_REGISTRATIONS) return 0
      return Math.min(REGISTRATION_WINDOW_MS, Math.max(0, oldest + REGISTRATION_WINDOW_MS - now))
    },
  }
}
