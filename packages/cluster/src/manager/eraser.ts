import type { SnapshotSource } from '@leastwise/raftlog'
import { ClusterError, codeOf } from '../errors.ts'
import type { Needs } from './parts.ts'

/**
 * Removes values that the state has dropped from the log, which still has the entries that brought them. Each erasure
 * writes the whole state, so erasures have a budget, and one erasure serves all values that were dropped before it.
 */
export interface Eraser {
  /** Erases now, whatever the budget says. @throws ClusterError `ERASING_DELAYED` */
  readonly erase: () => Promise<void>
  /** Erases now if a value waits and the budget allows it; otherwise `run` does. @throws ClusterError `ERASING_DELAYED` */
  readonly eraseSoon: () => Promise<void>
  /** Erases now if a value waits. A failure is announced. */
  readonly flush: () => Promise<void>
  /** Erases what `eraseSoon` has put off, before the manager ends. A failure is announced. */
  readonly close: () => Promise<void>
  /** Erases what no caller waits for, also what was left before this start, until the signal fires. */
  readonly run: (signal: AbortSignal) => Promise<void>
}

/** Values that are dropped within this time share one erasure, unless a caller waits for it. */
export const ERASE_AFTER_MS = 30_000
/** So much can be written at once for erasures, and so much is added to the budget each millisecond: 4 MiB a second. */
const BUDGET_BYTES = 64 * 1024 * 1024
const BYTES_PER_MS = (4 * 1024 * 1024) / 1000
/** An erasure of a small state costs its syncs and its new key. */
const LEAST_BYTES = 512 * 1024

export function createEraser({
  store,
  engine,
  now,
  sleep,
  announce,
}: Needs<'announce' | 'engine' | 'now' | 'sleep' | 'store'>): Eraser {
  const log = engine.source
  /** The newest drop whose value has left the log. */
  let erased: object | null = null
  // A snapshot hides which values the entries before it have dropped.
  let hasUnknown = log.firstIndex <= (log.snapshotAt?.index ?? 0n)
  let isOwed = false
  let budget = { bytes: BUDGET_BYTES, at: now() }

  const isDue = (): boolean => hasUnknown || (store.state().lastDrop ?? erased) !== erased
  const bytesLeft = (): number => Math.min(BUDGET_BYTES, budget.bytes + Math.abs(now() - budget.at) * BYTES_PER_MS)
  const snapshot: SnapshotSource = async (atLeast) => {
    const made = await store.snapshot(atLeast)
    budget = { bytes: bytesLeft() - Math.max(made.data.length, LEAST_BYTES), at: now() }
    return made
  }
  const noteErased = (drop: object | null): void => {
    erased = drop
    hasUnknown = false
    isOwed &&= isDue()
  }
  const eraseAll = async (): Promise<void> => {
    const { lastDrop } = store.state()
    await engine.erase({ snapshot })
    noteErased(lastDrop)
  }
  const erase = async (): Promise<void> => {
    await eraseAll().catch((cause: unknown) => {
      throw new ClusterError(
        'ERASING_DELAYED',
        `the change is made, but the log still holds the value (${codeOf(cause) ?? 'INTERNAL'}); the manager tries again`,
        { cause },
      )
    })
  }
  const flush = async (): Promise<void> => {
    if (!isDue()) return
    await eraseAll().catch((error: unknown) => {
      announce({ event: 'background-failed', code: codeOf(error) ?? 'INTERNAL' })
    })
  }
  return {
    erase,
    flush,
    eraseSoon: async () => {
      if (!isDue()) return
      if (bytesLeft() > 0) await erase()
      else isOwed = true
    },
    close: async () => {
      // Other managers erase in a shared log, which may be out of reach now.
      if (isOwed && engine.kind === 'file') await flush()
    },
    run: async (signal) => {
      for await (const _state of store.watch({ signal }))
        while (isDue()) {
          const [{ lastDrop }, erasedBefore, upTo] = [store.state(), erased, log.lastIndex]
          await sleep(ERASE_AFTER_MS, { signal })
          if (erased !== erasedBefore) continue
          // Another manager or a regular snapshot may have removed the entries.
          if (log.firstIndex > upTo) noteErased(lastDrop)
          else if (bytesLeft() > 0) await flush()
        }
    },
  }
}
