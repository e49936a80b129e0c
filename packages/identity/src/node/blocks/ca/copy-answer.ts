import { copyArgument } from '@leastwise/base'

/** Copies the result of a host's callback as early as possible: a value at once, and that of a promise when it comes. */
export async function copyAnswer<Value>(
  answer: Value | Promise<Value>,
  copy: <Given>(given: Given) => Given = copyArgument,
): Promise<Value> {
  const settledAnswer = await copy(answer)
  return copy(settledAnswer)
}
