import { isError } from '@leastwise/base'
import { ClusterError } from '@leastwise/contract'

export const sourceFailedError = (message: string, cause?: unknown): ClusterError =>
  new ClusterError('SOURCE_FAILED', message, { cause })

/**
 * Returns the `retryAfterMs` of an error from a busy source. 0 means that the source has not specified a duration.
 * Returns null for any other error.
 */
export function readRetryAfterMs(error: unknown): number | null {
  const ms = isError(error) && 'retryAfterMs' in error ? error.retryAfterMs : null
  return typeof ms === 'number' && ms >= 0 ? ms : null
}
