import { errorCodeOf } from '@leastwise/base'
import type { LogEngine } from '../ports/engine.ts'

/** Makes a change that belongs to the start of a manager. */
export type ChangeAtStart = (change: () => Promise<unknown>) => Promise<void>

const MAX_REPEATS = 5

/**
 * Whether a change has an unknown outcome although no call of the store has failed. That happens if another replica
 * takes the index of the change, and trims it at once. A failed call would be the cause of the error's cause.
 */
function wasOvertaken(error: unknown): boolean {
  if (errorCodeOf(error) !== 'APPEND_UNKNOWN') return false
  const { cause } = error as Error
  return cause instanceof Error && cause.cause === undefined
}

/** A change of the start does no harm if it is made twice. */
async function repeatIfOvertaken(change: () => Promise<unknown>): Promise<unknown> {
  for (let repeats = 0; repeats < MAX_REPEATS; repeats += 1)
    try {
      return await change()
    } catch (error) {
      if (!wasOvertaken(error)) throw error
    }
  return await change()
}

/**
 * Lets a manager start although its disk is full. The changes of the start then wait, in their order, until the log
 * takes writes again. If one of them is refused at that time, `fail` gets the error.
 */
export function createChangeAtStart(
  { writeFailure }: Pick<LogEngine, 'writeFailure'>,
  { signal, fail }: { readonly signal: AbortSignal; readonly fail: (error: unknown) => void },
): ChangeAtStart {
  let postponed: Promise<void> | null = null
  const isUnwritable = (): boolean => (writeFailure?.current() ?? null) !== null
  const attempt = async (change: () => Promise<unknown>): Promise<boolean> =>
    await repeatIfOvertaken(change).then(
      () => true,
      (error: unknown) => {
        if (isUnwritable()) return false
        throw error
      },
    )
  const retry = async (change: () => Promise<unknown>): Promise<void> => {
    do while (isUnwritable() && !signal.aborted) await writeFailure?.changed.wait(signal)
    while (!signal.aborted && !(await attempt(change)))
  }
  return async (change) => {
    if (postponed === null && (await attempt(change))) return
    postponed = (postponed ?? Promise.resolve())
      .then(async () => await retry(change))
      .catch((error: unknown) => {
        if (!signal.aborted) fail(error)
      })
  }
}
