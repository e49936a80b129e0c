export const log = (message: string): void => console.error(`agent: ${message}`)

export function logWarning(warning: Error & { readonly code?: string }): void {
  // This warning asks the user to delete an evicted identity, which the agent does itself.
  if (warning.code === 'LEASTWISE_NODE_EVICTED') return
  log(`warning ${warning.code ?? warning.name}: ${warning.message}`)
}

export function isUnreachable(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  return ('code' in error && error.code === 'MANAGER_UNREACHABLE') || isUnreachable(error.cause)
}

/** Returns the message of an error, and that of its deepest cause, such as a refused connection. */
export function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  let origin = error
  while (origin.cause instanceof Error) origin = origin.cause
  // The library's own message is for the programmer who wrote the option `connect`.
  if (isUnreachable(error)) return `the application cannot be reached: ${origin.message}`
  return origin === error ? error.message : `${error.message}; cause: ${origin.message}`
}
