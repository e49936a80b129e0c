import { ClusterError } from '@leastwise/contract'
import { quoteForShell } from '@leastwise/contract/system/quote-for-shell.ts'

/** The fields of an answer that scripts put into another command. */
const WORD_FIELDS = ['id', 'token', 'unlockKey'] as const

function isPlainWord(value: unknown): boolean {
  if (typeof value !== 'string') return false
  return !value.startsWith('-') && quoteForShell(value) === value
}

/**
 * Refuses an answer whose id, token or unlock key is more than one plain word. Otherwise a compromised manager could
 * run its own command through a line such as `ssh HOST "TOKEN=$(leastwise token create worker) …"`.
 *
 * @param typedWords - The command's arguments. An answer may repeat one, as `operator rm` does with a person's name.
 * @throws ClusterError `ANSWER_LOST`
 */
export function checkAnswerWords(answer: unknown, typedWords: readonly string[]): void {
  if (typeof answer !== 'object' || answer === null) return
  for (const field of WORD_FIELDS) {
    const value: unknown = Reflect.get(answer, field)
    if (value === undefined || value === null || isPlainWord(value)) continue
    if (typedWords.some((word) => word === value)) continue
    throw new ClusterError(
      'ANSWER_LOST',
      `the manager has answered with an invalid ${field}, which is not shown; check whether that manager is compromised`,
    )
  }
}
