import type { Clock } from '@leastwise/base'
import { type AnnounceNodeEvent, toPublicError, warnOnce } from '@leastwise/contract'
import { type ContainerOwner, containerNameOf } from '../container-config.ts'
import type { EngineApi } from '../engine/engine-api.ts'
import { CLEANUP_TASK_ID, startCleanupContainer } from './cleanup-container.ts'
import { startContainerCleanupProcess } from './cleanup-process.ts'
import {
  type ContainerRemover,
  isContainerOrphaned,
  listWorkerContainers,
  type WorkerContainer,
} from './remove-containers.ts'
import { stopLeftover } from './stop-leftover.ts'
import { isWorkerKilled, markWorkerAlive } from './worker-liveness.ts'

// Limit: time until a worker notices the containers of a killed worker on its engine. Allowed: 30 seconds.
// Beyond it: `leftover-containers`.
const SWEEP_INTERVAL_MS = 30_000

interface LeftoverOptions {
  readonly api: EngineApi
  readonly socket: string
  readonly owner: ContainerOwner
  readonly remover: ContainerRemover
  readonly announce: AnnounceNodeEvent
  readonly clock: Clock
  /** Aborts when the worker has ended. */
  readonly closed: AbortSignal
}

interface LeftoverGuard {
  /**
   * Stops and removes the containers of the node's earlier runs and of dead workers. Call it when the engine answers.
   *
   * @param listed - The containers of all workers on the engine.
   */
  readonly begin: (listed: readonly WorkerContainer[]) => Promise<void>
  /** Call it when the worker ends. The argument says whether the worker may still have containers. */
  readonly release: (hasLeftovers: boolean) => void
}

/** Arranges that this worker's containers are stopped and removed if it is killed. */
export async function guardAgainstLeftovers(options: LeftoverOptions): Promise<LeftoverGuard> {
  const { api, socket, owner, remover, announce, clock, closed } = options
  const stopAndRemove = async (container: WorkerContainer): Promise<void> => {
    await stopLeftover(containerNameOf(container.task, container.run), { api, clock, signal: closed })
    await remover.remove(container)
  }
  const sweep = async (all: readonly WorkerContainer[], isLeftover?: (container: WorkerContainer) => boolean) => {
    const leftovers: WorkerContainer[] = []
    for (const container of all.filter(({ run }) => run !== owner.run))
      if (isLeftover?.(container) === true || (await isWorkerKilled(container))) leftovers.push(container)
    // A cleanup container goes last, because it may be stopping the others.
    await Promise.all(leftovers.filter(({ task }) => task !== CLEANUP_TASK_ID).map(stopAndRemove))
    await Promise.all(leftovers.filter(({ task }) => task === CLEANUP_TASK_ID).map(remover.remove))
    if (leftovers.length > 0) announce({ event: 'leftover-containers', count: leftovers.length })
  }
  const keepSweeping = async (): Promise<void> => {
    for (;;) {
      await clock.sleep(SWEEP_INTERVAL_MS, { signal: closed })
      await sweep(await listWorkerContainers(api, closed).catch(() => []))
    }
  }
  const unmark = await markWorkerAlive(owner)
  const cleanup = startContainerCleanupProcess(socket, owner.run)
  let mayHaveCleanupContainer = false
  return {
    begin: async (listed) => {
      await sweep(listed, (container) => container.node === owner.node || isContainerOrphaned(container, owner))
      keepSweeping().catch(() => undefined)
      closed.throwIfAborted()
      mayHaveCleanupContainer = true
      mayHaveCleanupContainer = await startCleanupContainer(api, { socket, owner }, closed).catch((error: unknown) => {
        const effect = "If this worker's container is killed, its containers run until the next worker starts"
        if (!closed.aborted) warnOnce('LEASTWISE_CONTAINER', `${effect}: ${toPublicError(error).message}`)
        return true
      })
    },
    release: (hasLeftovers) => {
      cleanup.release(hasLeftovers || mayHaveCleanupContainer)
      unmark()
    },
  }
}
