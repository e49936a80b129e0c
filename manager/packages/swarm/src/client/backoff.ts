// Specification: rules of a session
// - pauses: After a failed session a node waits for a random time of up to 100 ms, 300 ms, 700 ms … 8 s; an expired
//   node for 30 s to a minute. It waits for an answer for 5 s at the first try, then for 10 s, 20 s, 40 s and 60 s.
//   That time begins again after the handshake.

/** The upper limit of the random pause between two sessions, in milliseconds. */
export const MAX_SESSION_BACKOFF_MS = 8000

/** If a session has lasted at least this many milliseconds, the reconnect backoff is reset. */
export const MIN_SESSION_MS_FOR_BACKOFF_RESET = 8000

/** Returns the next upper limit of the pause between sessions. As in Docker: 100 ms, 300 ms, 700 ms … 8 s. */
export function nextSessionBackoff(previousMs: number): number {
  return Math.min(100 + 2 * previousMs, MAX_SESSION_BACKOFF_MS)
}

/** Returns the upper limit of the pause before status poll number `attempt` (from 1): 2 s, 3 s, 5 s … 30 s. */
export function computeMaxStatusPollPauseMs(attempt: number): number {
  return Math.min(30_000, 1000 + 1000 * 2 ** Math.min(attempt - 1, 10))
}

/** Returns a uniform random number in [0, 1), from four random bytes. */
export function randomFraction(random: { readonly bytes: (length: number) => Uint8Array }): number {
  const [a = 0, b = 0, c = 0, d = 0] = random.bytes(4)
  return (((a << 24) | (b << 16) | (c << 8) | d) >>> 0) / 2 ** 32
}
