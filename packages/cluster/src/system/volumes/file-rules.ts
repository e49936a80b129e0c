let isStrict = false
const warned = new Set<string>()

/**
 * Sets the rules for directories and key files in this process. Strict rules refuse a missing parent directory or wide
 * permissions, where the default rules correct the problem or warn. Only the command sets strict rules, depending on
 * the name under which it was called.
 *
 * @returns a function that restores the former rules.
 */
export function setStrictFileRules(strict: boolean): () => void {
  const before = isStrict
  isStrict = strict
  return () => {
    isStrict = before
  }
}

export const hasStrictFileRules = (): boolean => isStrict

/** Emits a process warning about permissions that this process cannot change. Each message is emitted once. */
export function warnOfPermissions(message: string): void {
  if (warned.has(message)) return
  warned.add(message)
  process.emitWarning(message, { code: 'LEASTWISE_PERMISSIONS' })
}
