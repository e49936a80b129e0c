import { asError } from '@leastwise/base'
import { type BlockState, emitWarning } from '@leastwise/base/node'
import type { SecretsState, StoredEvent } from './secrets-state.ts'

/** Erasing writes the whole state. So it waits for further changes, and `put` does not pay for it. */
// Limit (Secrets and tasks): time until a replaced value leaves the storage of `openSecrets` | $ | or at `close`
const ERASE_DELAY_MS = 60_000

/**
 * Writes the state again some time after a value was replaced, also by a process that has ended since.
 *
 * @returns A function that erases at once, for the last time. It never rejects.
 */
export function eraseFormerValues(stored: BlockState<SecretsState, StoredEvent>): () => Promise<void> {
  let timer: NodeJS.Timeout | null = null
  let isStopped = false
  const erase = async (): Promise<void> => {
    if (!stored.state().storesFormerValues) return
    await stored
      .rewrite(() => [])
      .catch((error: unknown) =>
        emitWarning(`a replaced secret is still stored, and will be erased later: ${asError(error).message}`),
      )
  }
  const plan = (): void => {
    if (isStopped || timer !== null || !stored.state().storesFormerValues) return
    const run = async (): Promise<void> => {
      await erase()
      timer = null
      plan()
    }
    timer = setTimeout(() => void run(), ERASE_DELAY_MS).unref()
  }
  stored.listen(plan)
  plan()
  return async () => {
    isStopped = true
    if (timer !== null) clearTimeout(timer)
    await erase()
  }
}
