import type { EngineReporter } from '@leastwise/agent'
import { type Clock, createNotifier } from '@leastwise/base'
import { formatEngineReport } from '@leastwise/contract'
import type { Task } from '@leastwise/swarm'
import type { ContainerSettings } from '../container-options.ts'
import { findServicesWithTakenPorts } from '../network/taken-ports.ts'
import { type HealthCheck, watchHealth } from '../running/health-check.ts'
import { reportVolumeIds } from '../volumes/volume-identities.ts'
import type { EngineApi } from './engine-api.ts'

/** Watches the engine, the ports of services, and the health of their copies. */
export interface EngineWatch extends EngineReporter {
  /** Resolves when the report first names the taken ports. The check is slow on a machine with many sockets. */
  readonly portsChecked: Promise<void>
  /** Reads the ids of the volumes at once. Never rejects: after a failure, the report keeps the known ids. */
  readonly refreshVolumes: () => Promise<void>
  /**
   * Watches the container of a service's copy until it has ended.
   *
   * @param onHealthy - Called once, when the container has passed its health check, or at once if `check` is null. Also
   * called when the check fails, if the task replaces the image's command and no copy of its service has ever passed.
   * @returns a promise that resolves when `onHealthy` has succeeded. It may never resolve.
   */
  readonly watchCopy: (
    task: Task,
    container: {
      readonly name: string
      readonly check: HealthCheck | null
      readonly hasOwnCommand: boolean
      readonly exited: Promise<unknown>
    },
    onHealthy: () => Promise<void>,
  ) => Promise<void>
}

// Limit: time until a worker notices a stopped container engine. Allowed: 2 seconds, or 12 if the engine hangs.
// Beyond it: `engine-unreachable`.
const POLL_INTERVAL_MS = 2000
const POLL_TIMEOUT_MS = 10_000

async function keepPolling(poll: () => Promise<void>, clock: Clock, signal: AbortSignal): Promise<never> {
  for (;;) {
    await clock.sleep(POLL_INTERVAL_MS, { signal })
    await poll()
  }
}

/** @param signal - Ends the watch. */
export function watchEngine(
  api: EngineApi,
  { ports, volumes }: Pick<ContainerSettings, 'ports' | 'volumes'>,
  { clock, signal, ...start }: { readonly clock: Clock; readonly signal: AbortSignal; readonly isDown: boolean },
): EngineWatch {
  const changed = createNotifier()
  /** The service of each running copy, by the id of its task. */
  const copies = new Map<string, string>()
  const unhealthy = new Set<string>()
  const neverHealthy = new Set<string>()
  /** The services of which a copy has passed its check since this worker has started. */
  const passed = new Set<string>()
  let { isDown } = start
  let takenPorts: readonly string[] = []
  let volumeIds: readonly string[] = []
  const format = (): string =>
    formatEngineReport({
      isDown,
      volumes: volumes.map(({ service }) => service),
      unhealthy: [...unhealthy],
      neverHealthy: [...neverHealthy],
      ports: ports.map(({ service }) => service),
      takenPorts,
      volumeIds,
    })
  let report = format()
  const update = (): void => {
    if (format() === report) return
    report = format()
    changed.notify()
  }

  // One reading follows the other, so that an older result never replaces a newer one.
  let reading = Promise.resolve()
  const refreshVolumes = async (): Promise<void> => {
    reading = reading.then(async () => {
      volumeIds = await reportVolumeIds(api, volumes, signal).catch(() => volumeIds)
      update()
    })
    await reading
  }

  const poll = async (): Promise<void> => {
    const before = [...copies.values()]
    const path = ports.length === 0 ? '/_ping' : '/containers/json'
    const answer = await api.call({ method: 'GET', path, signal }, POLL_TIMEOUT_MS).catch(() => null)
    signal.throwIfAborted()
    if (answer !== null) await refreshVolumes()
    isDown = answer === null
    const containers = Array.isArray(answer?.body) ? answer.body : []
    const taken = await findServicesWithTakenPorts(ports, containers, new Set(before))
    takenPorts = taken.filter((service) => ![...copies.values()].includes(service))
    update()
  }
  const firstPoll = poll()
  firstPoll.then(async () => await keepPolling(poll, clock, signal)).catch(() => undefined)

  return {
    changed,
    portsChecked: ports.length === 0 ? Promise.resolve() : firstPoll.catch(() => undefined),
    refreshVolumes,
    report: () => report,
    watchCopy: async ({ id, serviceName }, { name, check, hasOwnCommand, exited }, onHealthy) => {
      const ended = new AbortController()
      copies.set(id, serviceName)
      takenPorts = takenPorts.filter((service) => service !== serviceName)
      update()
      void exited.then(() => {
        ended.abort()
        copies.delete(id)
        unhealthy.delete(id)
        neverHealthy.delete(id)
        update()
      })
      const onVerdict = (isHealthy: boolean): void => {
        if (ended.signal.aborted) return
        if (isHealthy) passed.add(serviceName)
        const isExcused = hasOwnCommand && !passed.has(serviceName)
        for (const failing of [unhealthy, neverHealthy]) failing.delete(id)
        if (!isHealthy) (isExcused ? neverHealthy : unhealthy).add(id)
        update()
      }
      await new Promise<void>((resolve) => {
        if (check === null) resolve()
        else
          void watchHealth(check, { api, name, clock, signal: ended.signal }, (isHealthy) => {
            onVerdict(isHealthy)
            if (isHealthy || neverHealthy.has(id)) resolve()
          })
      })
      await onHealthy().catch(async () => await new Promise(() => undefined))
    },
  }
}
