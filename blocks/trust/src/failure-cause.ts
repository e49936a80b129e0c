import { recognizeCopiesOf } from '@leastwise/base'

/** A server's answer that was not expected. The message quotes nothing of the answer. */
export class AnswerError extends Error {
  static {
    recognizeCopiesOf(AnswerError, 'AnswerError')
  }
}

const MAX_DEPTH = 4

function describeCause(error: unknown, depth: number): string | null {
  if (error instanceof AnswerError) return error.message
  if (typeof error !== 'object' || error === null || depth > MAX_DEPTH) return null
  const { name, code, cause } = error as Readonly<Record<string, unknown>>
  if (name === 'TimeoutError') return 'no answer in time'
  if (name === 'AbortError') return 'the request was aborted'
  return typeof code === 'string' && /^[A-Z][A-Z\d_]{2,50}$/.test(code) ? code : describeCause(cause, depth + 1)
}

/**
 * Returns the cause of a failure in parentheses, such as ` (ECONNREFUSED)`, or an empty string. It never repeats the
 * message of a server or library, because that could contain credentials.
 */
export function formatCause(error: unknown): string {
  const text = describeCause(error, 0)
  return text === null ? '' : ` (${text})`
}
