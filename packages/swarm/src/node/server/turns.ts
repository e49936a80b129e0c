/** Begins a call in its turn. `line` says who waits behind whom. The result removes the call from behind others. */
export type Turns = (line: string, begin: () => void) => () => void

/**
 * In each turn of the event loop one call of each line begins: whoever sends many makes himself wait, and nobody else. It is a turn of its own, so a call may reset
 * streams; where a request arrives that would be amidst what its peer sent.
 */
export function createTurns(): Turns {
  /** Who begins in the next turn, and those behind them. */
  let first = new Map<string, () => void>()
  const others = new Map<string, Set<() => void>>()

  const turn = (): void => {
    const now = first
    first = new Map()
    for (const line of now.keys()) {
      const waiting = others.get(line)
      const [next] = waiting ?? []
      if (next === undefined) others.delete(line)
      else {
        waiting?.delete(next)
        first.set(line, next)
      }
    }
    if (first.size > 0) setImmediate(turn)
    for (const begin of now.values()) begin()
  }

  return (line, begin) => {
    if (first.has(line)) others.set(line, (others.get(line) ?? new Set<() => void>()).add(begin))
    else {
      if (first.size === 0) setImmediate(turn)
      first.set(line, begin)
    }
    return () => {
      others.get(line)?.delete(begin)
    }
  }
}
