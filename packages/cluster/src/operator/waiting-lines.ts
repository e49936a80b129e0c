import { sleepUntilWoken } from '../system/sleepers.ts'

/** A place in a line. Disposing of it leaves the line. */
export interface QueueTicket extends Disposable {
  /** Resolves when this place is the first in its line, or when the signal fires. */
  readonly turn: (signal: AbortSignal) => Promise<void>
}

/** Returns a function that joins the line with a name. Places get their turn in the order in which they joined. */
export function createNamedQueues(): (name: string) => QueueTicket {
  /** Each place is the set of its sleepers. */
  const lines = new Map<string, Set<Set<() => void>>>()
  return (name) => {
    const line = lines.get(name) ?? new Set()
    const place = new Set<() => void>()
    lines.set(name, line.add(place))
    const first = () => line.values().next().value
    return {
      turn: async (signal) => {
        if (first() !== place) await sleepUntilWoken(place, signal)
      },
      [Symbol.dispose]: () => {
        line.delete(place)
        if (line.size === 0) lines.delete(name)
        for (const wake of [...(first() ?? [])]) wake()
      },
    }
  }
}
