// The CA checks what an application's callback has returned, and uses it after an `await`. The application may reuse
// that object for another request meanwhile. So the CA works on a copy, and signs exactly what it has checked.

import { copyArgument } from '@leastwise/base'

/**
 * Copies the result of an application's callback as early as possible: a value at once, and that of a promise when it
 * comes.
 */
export async function copyAnswer<Value>(
  answer: Value | Promise<Value>,
  copy: <Given>(value: Given) => Given = copyArgument,
): Promise<Value> {
  // The first `copy` returns a promise unchanged, so the second one copies its result.
  const settledAnswer = await copy(answer)
  return copy(settledAnswer)
}
