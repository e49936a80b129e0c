// One switch for the whole process: whether unsafe permissions are refused (strict rules), or are corrected with a
// warning.

import { emitWarning } from '../warning.ts'

let areRulesStrict = false
const emittedWarnings = new Set<string>()

/**
 * Sets the rules for directories and key files in this process. Strict rules refuse a missing parent directory and
 * permissions that are too open. The default rules correct these problems or warn. Only the CLI sets strict rules,
 * depending on the name of the executable.
 *
 * @returns a function that restores the former rules.
 */
export function setStrictFileRules(strict: boolean): () => void {
  const before = areRulesStrict
  areRulesStrict = strict
  return () => {
    areRulesStrict = before
  }
}

export const hasStrictFileRules = (): boolean => areRulesStrict

/** Emits a process warning about permissions that this process cannot change. Each message is emitted once. */
export function warnOfPermissions(message: string): void {
  if (emittedWarnings.has(message)) return
  emittedWarnings.add(message)
  emitWarning(message, { code: 'LEASTWISE_PERMISSIONS' })
}
