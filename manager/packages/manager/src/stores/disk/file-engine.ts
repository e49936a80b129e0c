import { createSerialQueue } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { createJob, errorCodeOf, type Job } from '@leastwise/contract'
import { createLogRecovery } from '@leastwise/log/open/log-recovery.ts'
import type { ReopenableLog } from '@leastwise/log/open/reopenable-log.ts'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import { clearWrapper } from '@leastwise/raftlog/keys/key-wrapper.ts'
import { listNodeIdsAwaitingSigning } from '../../ca/issuing/awaiting-signing.ts'
import type { ManagerKeys } from '../../keys/manager-keys.ts'
import type { LeaderJobDependencies, LogEngine } from '../../ports/engine.ts'
import { managerDiskFullError } from '../../state/log/log-store.ts'
import { openStore } from '../../state/store.ts'

const RETRY_MS = 1000

/** The store of a log on disk. Each write first tries to open a failed log again. */
function createRecoveringWrites(log: SealedLog, disk: ReopenableLog | undefined) {
  let opened: {
    readonly resume: () => Promise<void>
    readonly onBroken?: ((error: Error) => void) | undefined
  } | null = null
  const recovery = createLogRecovery({
    log,
    disk,
    diskFullError: managerDiskFullError,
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
  return { recovery, open }
}

/**
 * Creates the default log engine: a single manager keeps the log in its data directory.
 *
 * @param disk - Opens the log again after a failed write.
 */
export function createFileEngine(log: SealedLog, keys: ManagerKeys, disk?: ReopenableLog): LogEngine {
  const { recovery, open } = createRecoveringWrites(log, disk)
  const { changeKeys } = recovery
  // True if a crash or a full disk interrupted a change of the data key, in this run or an earlier one.
  let isUnfinished = log.rotating
  const take = createSerialQueue()
  let next: Promise<void> | null = null
  const finish = async ({ store }: LeaderJobDependencies, job: Job): Promise<void> => {
    const { signal } = job
    await recovery.finishCompaction()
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
    close: recovery.close,
  }
}
