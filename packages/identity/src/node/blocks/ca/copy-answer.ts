import { copyArgument } from '@leastwise/base'

/** Copies the result of a host's callback as early as possible: a value at once, and that of a promise when it comes. */
export const copyAnswer = async <Value>(answer: Value | Promise<Value>): Promise<Value> =>
  copyArgument(await copyArgument(answer))
