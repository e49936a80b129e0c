import { createSerialQueue } from '@leastwise/base'
import { isDiskFullError, systemClock } from '@leastwise/base/node'
import { createJob, errorCodeOf, type Job } from '@leastwise/contract'
import { clearWrapper, type SealedLog } from '@leastwise/raftlog/internal'
import { listNodeIdsAwaitingSigning } from '../../ca/issuing/awaiting-signing.ts'
import type { ManagerKeys } from '../../keys/manager-keys.ts'
import type { LeaderJobDependencies, LogEngine } from '../../ports/engine.ts'
import { openStore } from '../../state/store.ts'
import type { DiskLog } from './disk-log.ts'
import { createLogRecovery } from './log-recovery.ts'

const RETRY_MS = 1000

/** Asks the log without writing to it. An append checks the log before it looks at its signal. */
const hasLogStopped = async (log: SealedLog): Promise<boolean> =>
  errorCodeOf(await log.append([], { signal: AbortSignal.abort() }).catch((error: unknown) => error)) === 'LOG_FAILED'

/** The store of a log on disk. Each write first tries to open a failed log again. */
function createRecoveringWrites(log: SealedLog, disk: DiskLog | undefined) {
  let opened: {
    readonly resume: () => Promise<void>
    readonly onBroken?: ((error: Error) => void) | undefined
  } | null = null
  const recovery = createLogRecovery({
    disk,
    resume: async () => await opened?.resume(),
    onFailed: (error) => opened?.onBroken?.(error),
  })
  const open: LogEngine['openStore'] = async ({ onBroken }) => {
    const { resume, ...store } = await openStore(log, recovery.fail)
    opened = { resume, onBroken }
    if (disk !== undefined && disk.startFailure !== null) recovery.fail(disk.startFailure)
    return {
      ...store,
      commit: async (plan) => {
        if (recovery.current() !== null) await recovery.recover()
        return await store.commit(plan)
      },
    }
  }
  /** Runs a change of the log's keys, which does not go through the store. */
  const changeKeys = async (change: () => Promise<void>): Promise<void> => {
    await recovery.recover()
    try {
      await change()
    } catch (error) {
      if (await hasLogStopped(log)) recovery.fail(error)
      throw error
    }
  }
  return { recovery, open, changeKeys }
}

/**
 * Creates the default log engine: a single manager keeps the log in its data directory.
 *
 * @param disk - Opens the log again after a failed write.
 */
export function createFileEngine(log: SealedLog, keys: ManagerKeys, disk?: DiskLog): LogEngine {
  const { recovery, open, changeKeys } = createRecoveringWrites(log, disk)
  // True if a crash or a full disk interrupted a change of the data key, in this run or an earlier one.
  let isUnfinished = log.rotating
  const take = createSerialQueue()
  let next: Promise<void> | null = null
  const finish = async ({ store }: LeaderJobDependencies, job: Job): Promise<void> => {
    const { signal } = job
    for (;;) {
      await recovery.recover().catch(() => undefined)
      if (isUnfinished && recovery.current() === null)
        try {
          await changeKeys(async () => await log.rotateDek({ snapshot: store.snapshot, signal }))
          isUnfinished = false
          job.succeeded()
        } catch (error) {
          if (signal.aborted) return
          job.failed(error)
          if (errorCodeOf(error) === 'LOG_CLOSED') return
        }
      await systemClock.sleep(RETRY_MS, { signal })
    }
  }
  return {
    kind: 'file',
    source: log,
    repairedBytes: log.repair?.droppedBytes ?? null,
    writeFailure: recovery,
    openStore: open,
    lock: async (wrapper, { identity, snapshot }) => {
      try {
        await changeKeys(
          async () => await keys.withIdentity(identity, async () => await log.lock(wrapper, { snapshot })),
        )
        return null
      } catch (error) {
        if (keys.wrapper() !== wrapper) throw error
        // The error is not thrown, because the key file is already encrypted with the new unlock key. If this call
        // threw, the operator would never get that key.
        isUnfinished = true
        return errorCodeOf(error) ?? 'INTERNAL'
      }
    },
    unlock: async () => {
      await changeKeys(async () => await log.rewrap(clearWrapper))
    },
    expel: async () => {
      // There is nothing to do. The only manager cannot be removed, and no other manager had the log's key.
      await Promise.resolve()
    },
    erase: async ({ snapshot }) => {
      // The log's files cannot simply be deleted, because they also hold live data. Rotating the data key rewrites the
      // whole state and replaces all files. All calls that arrive before a rotation begins share that rotation.
      next ??= take(async () => {
        next = null
        await changeKeys(async () => await log.rotateDek({ snapshot }))
      })
      await next
    },
    isPrivate: () => true,
    sharePresence: async () => {
      // There is nothing to do, because no other manager needs the list of connected nodes.
      await Promise.resolve()
    },
    background: async (work, { signal }) => {
      const finishing = finish(work, createJob('data-key', work, signal))
      await Promise.all([finishing, work.issuing.issueAll(listNodeIdsAwaitingSigning(work.store))])
    },
    close: async () => {
      await recovery.stop()
      // A full disk has no room for the mark at the end of the log. No entry depends on it.
      await log.close().catch((error: unknown) => {
        if (!isDiskFullError(error)) throw error
      })
    },
  }
}
