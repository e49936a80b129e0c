/** As long as Docker's nodes wait, in milliseconds. */
const FIRST_MS = 5000

/** In milliseconds. */
const MOST_MS = 60_000

/**
 * How long a node waits for a manager that it knows to answer, in milliseconds: for the handshake of a renewal, and for
 * the session that replaces a live one. The manager keeps a session that long without a heartbeat.
 */
export const KNOWN_MANAGER_MS = 15_000

/** How long a node waits for a manager to begin its session. */
export interface Patience {
  /** For the next try, in milliseconds. */
  readonly take: () => number
  /** A session has begun. */
  readonly rewarded: () => void
}

/**
 * Twice as long at each try without a session: a manager that hangs is left soon, and one to which thousands of nodes come back at once is not asked again and again by all
 * of them, which would cost it more than to answer.
 */
export function createPatience(): Patience {
  let nextMs = FIRST_MS
  return {
    take: () => {
      const ms = nextMs
      nextMs = Math.min(2 * ms, MOST_MS)
      return ms
    },
    rewarded: () => {
      nextMs = FIRST_MS
    },
  }
}
