import type { Clock } from '@leastwise/base'
import { type AnnounceNodeEvent, toPublicError, warnOnce } from '@leastwise/contract'
import { startCleanupContainer } from './cleanup-container.ts'
import { startContainerCleanupProcess } from './cleanup-process.ts'
import type { ContainerOwner } from './container-config.ts'
import type { EngineApi } from './engine-api.ts'
import {
  type ContainerRemover,
  isContainerOrphaned,
  listWorkerContainers,
  type WorkerContainer,
} from './remove-containers.ts'
import { isWorkerKilled, markWorkerAlive } from './worker-liveness.ts'

// Limit (Secrets and tasks): time until a worker notices the containers of a killed worker on its engine | 30 seconds | `leftover-containers`
const SWEEP_INTERVAL_MS = 30_000

interface LeftoverOptions {
  readonly api: EngineApi
  readonly socket: string
  readonly owner: ContainerOwner
  readonly remover: ContainerRemover
  readonly announce: AnnounceNodeEvent
  readonly clock: Clock
  /** Cancels the start of the node. */
  readonly signal: AbortSignal
  /** Aborts when the worker has ended. */
  readonly closed: AbortSignal
}

/**
 * Removes the containers of the node's earlier runs and of dead workers. Also arranges that this worker's containers
 * are removed if it is killed.
 *
 * @param listed - The containers of all workers on the engine.
 * @returns a function to call when the worker ends. Its argument says whether the worker may still have containers.
 */
export async function guardAgainstLeftovers(
  listed: readonly WorkerContainer[],
  { api, socket, owner, remover, announce, clock, signal, closed }: LeftoverOptions,
): Promise<(hasLeftovers: boolean) => void> {
  const sweep = async (all: readonly WorkerContainer[], isLeftover?: (container: WorkerContainer) => boolean) => {
    const leftovers: WorkerContainer[] = []
    for (const container of all.filter(({ run }) => run !== owner.run))
      if (isLeftover?.(container) === true || (await isWorkerKilled(container))) leftovers.push(container)
    await Promise.all(leftovers.map(remover.remove))
    if (leftovers.length > 0) announce({ event: 'leftover-containers', count: leftovers.length })
  }
  const keepSweeping = async (): Promise<void> => {
    for (;;) {
      await clock.sleep(SWEEP_INTERVAL_MS, { signal: closed })
      await sweep(await listWorkerContainers(api, closed).catch(() => []))
    }
  }
  await sweep(listed, (container) => container.node === owner.node || isContainerOrphaned(container, owner))
  keepSweeping().catch(() => undefined)
  const unmark = await markWorkerAlive(owner)
  const cleanup = startContainerCleanupProcess(socket, owner.run)
  const mayHaveCleanupContainer = await startCleanupContainer(api, { socket, owner }, signal).catch(
    (error: unknown) => {
      const effect = "If this worker's container is killed, its containers run until the next worker starts"
      warnOnce('LEASTWISE_CONTAINER', `${effect}: ${toPublicError(error).message}`)
      return true
    },
  )
  return (hasLeftovers) => {
    cleanup.release(hasLeftovers || mayHaveCleanupContainer)
    unmark()
  }
}
