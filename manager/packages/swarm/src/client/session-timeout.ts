import { type Backoff, createBackoff } from '@leastwise/base'

/** The timeout for the first attempt to begin a session, in milliseconds. Docker's nodes use the same timeout. */
const INITIAL_SESSION_TIMEOUT_MS = 5000

/** The longest timeout for an attempt to begin a session, in milliseconds. */
const MAX_SESSION_TIMEOUT_MS = 60_000

/**
 * How long a node waits for a manager that is known to respond, in milliseconds. This timeout applies to the handshake
 * of a renewal, and to a session that replaces a running session. A manager waits equally long for a heartbeat before
 * it ends a session.
 */
export const RESPONSIVE_MANAGER_TIMEOUT_MS = 15_000

/**
 * Creates a timeout that doubles with each failed attempt. The short first timeout lets a node quickly stop waiting for
 * an unresponsive manager. The longer timeouts prevent constant retries when thousands of nodes reconnect at once.
 * Those retries would cost the manager more than answering the nodes.
 */
export function createSessionTimeout(): Backoff {
  return createBackoff({ firstMs: INITIAL_SESSION_TIMEOUT_MS, maxMs: MAX_SESSION_TIMEOUT_MS })
}
