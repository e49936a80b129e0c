import { onAbort } from './signals.ts'

/** A semaphore. Waiting callers get a slot in the order of their arrival. */
interface Slots {
  /**
   * Waits for a free slot. Dispose the result to free the slot.
   *
   * @throws the reason of `signal`.
   */
  readonly take: (signal: AbortSignal) => Promise<Disposable>
}

export function createSlots(count: number): Slots {
  let free = count
  const waiting = new Set<() => void>()
  const slot: Disposable = {
    [Symbol.dispose]: () => {
      const [next] = waiting
      if (next === undefined) free += 1
      else next()
    },
  }
  return {
    take: async (signal) => {
      signal.throwIfAborted()
      if (free > 0) {
        free -= 1
        return slot
      }
      return await new Promise<Disposable>((resolve, reject) => {
        const grant = (): void => {
          waiting.delete(grant)
          aborting[Symbol.dispose]()
          resolve(slot)
        }
        const aborting = onAbort(signal, () => {
          waiting.delete(grant)
          const reason = signal.reason as Error
          reject(reason)
        })
        waiting.add(grant)
      })
    },
  }
}
