import { asError } from '@leastwise/base'
import { ClusterError, createJob, errorCodeOf } from '@leastwise/contract'
import type { ManagerComponents } from '../ports/components.ts'
import type { SecretEraser } from '../ports/eraser.ts'

/**
 * Secret values that are removed within this time are erased from the log together, unless a caller waits for the
 * erasure.
 */
export const ERASE_AFTER_MS = 30_000
/**
 * The time budget for a burst of erasures. When the budget is used up, erasures may take only the fraction
 * `ERASURE_TIME_FRACTION` of the manager's running time.
 */
const ERASURE_BUDGET_MS = 2_000
const ERASURE_TIME_FRACTION = 0.1
/** The measured duration of an erasure is capped at this value, because the clock may have jumped meanwhile. */
const MAX_MEASURED_ERASURE_DURATION_MS = 30_000

/** All databases share the codes of etcd, so their message says more. Its remedy is left out. */
function describeFailure(error: unknown): string {
  const code = errorCodeOf(error) ?? 'INTERNAL'
  return code.startsWith('ETCD_') ? asError(error).message.replace(/; [^;]*$/, '') : code
}

export function createEraser({
  store,
  engine,
  now,
  sleep,
  announce,
}: Pick<ManagerComponents, 'announce' | 'engine' | 'now' | 'sleep' | 'store'>): SecretEraser {
  const log = engine.source
  // The job has no signal, because the last erasure happens while the manager stops.
  const job = createJob('erasure', { announce, now })
  /** The newest removal of a secret value (the state's `lastDrop`) that has already been erased from the log. */
  let erased: object | null = null
  // True if the log still has entries from before the snapshot. The snapshot does not show whether those entries hold
  // removed secret values.
  let hasUnknown = log.firstIndex <= (log.snapshotAt?.index ?? 0n)
  let isOwed = false
  let budget = { ms: ERASURE_BUDGET_MS, at: now() }

  const isDue = (): boolean => hasUnknown || (store.state().lastDrop ?? erased) !== erased
  const leftMs = (): number =>
    Math.min(ERASURE_BUDGET_MS, budget.ms + Math.abs(now() - budget.at) * ERASURE_TIME_FRACTION)
  const noteErased = (drop: object | null): void => {
    erased = drop
    hasUnknown = false
    isOwed &&= isDue()
  }
  const eraseAll = async (): Promise<void> => {
    const [{ lastDrop }, began] = [store.state(), now()]
    await engine.erase({ snapshot: store.snapshot })
    // If several callers wait for the same erasure, the erasure's duration is subtracted from the time budget only
    // once.
    const spentMs = Math.max(0, now() - Math.max(began, budget.at))
    budget = { ms: leftMs() - Math.min(spentMs, MAX_MEASURED_ERASURE_DURATION_MS), at: now() }
    noteErased(lastDrop)
  }
  const erase = async (): Promise<void> => {
    await eraseAll().catch((cause: unknown) => {
      throw new ClusterError(
        'ERASING_DELAYED',
        `the change is made, but the log still holds the value (${describeFailure(cause)}); the manager tries again`,
        { cause },
      )
    })
  }
  const flush = async (): Promise<void> => {
    if (!isDue()) return
    await eraseAll().then(job.succeeded, job.failed)
  }
  return {
    erase,
    flush,
    eraseSoon: async () => {
      if (!isDue()) return
      if (leftMs() > 0) await erase()
      else isOwed = true
    },
    close: async () => {
      // A stopping manager erases removed values only from a local log. A shared log may be unreachable now, and the
      // other managers will erase the values.
      if (isOwed && engine.kind === 'file') await flush()
    },
    run: async (signal) => {
      // A start does not begin a new wait. Otherwise a series of short-lived processes would never erase.
      if (store.state().lastDrop !== null) await flush()
      for await (const _state of store.watch({ signal }))
        while (isDue()) {
          const [{ lastDrop }, erasedBefore, upTo] = [store.state(), erased, log.lastIndex]
          await sleep(ERASE_AFTER_MS, { signal })
          if (erased !== erasedBefore) continue
          // No erasure is needed if another manager or a regular snapshot has already removed the log entries that held
          // the values.
          if (log.firstIndex > upTo) noteErased(lastDrop)
          else if (leftMs() > 0) await flush()
        }
    },
  }
}
