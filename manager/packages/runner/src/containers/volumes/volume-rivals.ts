import type { Clock } from '@leastwise/base'
import { listWorkerContainers } from '../cleanup/remove-containers.ts'
import { containerNameOf } from '../container-config.ts'
import type { EngineApi } from '../engine/engine-api.ts'
import { type ServiceVolume, volumeInUseError } from './container-volumes.ts'

const RETRY_PAUSE_MS = 200
const MAX_RETRIES = 50
/** A container that has not started after this time counts as the leftover of a killed worker. */
const ABANDONED_AFTER_MS = 60_000

interface SoleUseOptions {
  readonly api: EngineApi
  /** The id of this run of the worker. */
  readonly run: string
  readonly clock: Clock
  readonly signal: AbortSignal
}

/**
 * Resolves when no other worker has a container that uses one of the volumes, or is about to. Two workers can reserve a
 * volume at the same moment. So call it after the creation of the container: at least one of them then sees the other.
 * The worker with the lower id waits for the other one to give up.
 *
 * @throws ClusterError `CONTAINER_REFUSED` or `CONTAINER_ENGINE_UNREACHABLE`
 */
export async function awaitSoleUse(
  volumes: readonly ServiceVolume[],
  { api, run, clock, signal }: SoleUseOptions,
): Promise<void> {
  for (const { name } of volumes)
    for (let retries = 0; ; retries += 1) {
      const users = await listWorkerContainers(api, signal, {
        volume: [name],
        status: ['created', 'running', 'paused'],
      })
      const rivals = users.filter((other) => other.run !== run)
      if (rivals.length === 0) break
      if (retries === MAX_RETRIES) throw volumeInUseError(name)
      for (const other of rivals)
        if (other.state === 'created' && clock.now() - other.createdAt > ABANDONED_AFTER_MS) {
          // Without `force`, the engine keeps a container that has started meanwhile.
          const path = `/containers/${containerNameOf(other.task, other.run)}`
          await api.call({ method: 'DELETE', path, query: { v: '1' }, signal })
        } else if (other.state === 'running' || other.run < run) throw volumeInUseError(name)
      await clock.sleep(RETRY_PAUSE_MS, { signal })
    }
}
