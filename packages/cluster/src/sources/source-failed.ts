import { isError } from '@leastwise/base'
import { ClusterError } from '../errors.ts'

export const sourceFailed = (message: string, cause?: unknown): ClusterError =>
  new ClusterError('SOURCE_FAILED', message, { cause })

/** The pause that the error of a busy source asks for; 0 if it names none, and null for any other error. */
export function retryAfterOf(error: unknown): number | null {
  const ms = isError(error) && 'retryAfterMs' in error ? error.retryAfterMs : null
  return typeof ms === 'number' && ms >= 0 ? ms : null
}
