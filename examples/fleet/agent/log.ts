export const log = (message: string): void => console.error(`agent: ${message}`)

/** Returns the message of an error, and that of its deepest cause, such as a refused connection. */
export function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  let origin = error
  while (origin.cause instanceof Error) origin = origin.cause
  return origin === error ? error.message : `${error.message}; cause: ${origin.message}`
}
