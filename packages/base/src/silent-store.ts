const silences = new WeakSet<Error>()

/** Marks the error of a call for which a block's store has given no answer, as for the call before it. */
export function markStoreSilent(error: Error): Error {
  silences.add(error)
  return error
}

/** Whether the error has that mark. The callers that wait behind the failed one should then fail too. */
export const isStoreSilent = (error: unknown): error is Error => silences.has(error as Error)
