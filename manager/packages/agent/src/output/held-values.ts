import { looksLikeSetting } from '@leastwise/contract'
import type { Secret } from '@leastwise/secrets/secret.ts'

/** A value that a node holds, with the name of its secret. The files of an identity have none. */
export interface NamedValue {
  readonly value: Secret
  readonly name?: string | undefined
}

/** The values that a node holds for its own program and for all its tasks. */
export interface HeldValues {
  readonly list: () => Iterable<Secret>
  /** A shorter value is not masked. */
  readonly minBytes: number
}

export const NO_HELD_VALUES: HeldValues = { list: () => [], minBytes: 1 }

// A short value occurs by chance. A task could also print all short texts, and see which of them is masked.
// Limit: a value that is masked in a task that does not have it. Allowed: at least `MIN_BYTES`. Beyond it: it is shown.
const MIN_BYTES = 8
// Limit: a value that is masked in the error of a function that does not have it.
// Allowed: at least `FUNCTION_ERROR_MIN_BYTES`. Beyond it: it is shown.
const FUNCTION_ERROR_MIN_BYTES = 4
// Limit: a value that is masked in a task that does not have it, on a node with a reader key.
// Allowed: at least `READER_NODE_MIN_BYTES`. Beyond it: it is shown.
const READER_NODE_MIN_BYTES = 16

interface MaskedTask {
  /** The task's own values, which are masked also if they look like settings. */
  readonly own: readonly Secret[]
  readonly isFunction: boolean
  readonly hasReaderKey: boolean
}

/** Chooses the values of a node that are masked in the output and in the error of a task. */
export function selectHeldValues(
  listAll: () => Iterable<NamedValue>,
  { own, isFunction, hasReaderKey }: MaskedTask,
): Readonly<Record<'error' | 'output', HeldValues>> {
  function* list(): Generator<Secret> {
    // A sealed value must not reach the manager, whatever it looks like.
    for (const { value, name } of listAll())
      if (hasReaderKey || !looksLikeSetting(value, name, 'setting') || own.includes(value)) yield value
  }
  const output = { list, minBytes: hasReaderKey ? READER_NODE_MIN_BYTES : MIN_BYTES }
  return { output, error: isFunction && !hasReaderKey ? { list, minBytes: FUNCTION_ERROR_MIN_BYTES } : output }
}
