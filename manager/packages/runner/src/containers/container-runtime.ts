import { type ContainerOptions, type DeliveryMount, type EngineReporter, type RegistryLogin } from '@leastwise/agent'
import { awaitUnlessAborted, type Clock, createDeadline } from '@leastwise/base'
import { type AnnounceNodeEvent, createSharedAbortController } from '@leastwise/contract'
import { parseImage } from '@leastwise/trust'
import { guardAgainstLeftovers } from './cleanup/leftover-containers.ts'
import { createContainerRemover, createOwnerLabels, listWorkerContainers } from './cleanup/remove-containers.ts'
import { openContainerFileMounts } from './container-files.ts'
import { parseContainerOptions } from './container-options.ts'
import { createContainerPreparer, type PrepareContainerTask } from './container-preparer.ts'
import { ENGINE_WAIT_MS, type IfEngineIsAway, listAtStart, listWhenEngineAnswers } from './engine/await-engine.ts'
import { createEngineApi, engineUnreachableError } from './engine/engine-api.ts'
import { watchEngine } from './engine/engine-watch.ts'
import { checkRegistryLogins, findRegistryLogin } from './images/registry-logins.ts'

/** Runs the containers of one node. */
export interface ContainerRuntime {
  /** The node's mount for secret files. This mount also lists and wipes the secret files of containers. */
  readonly mount: DeliveryMount
  readonly engine: EngineReporter
  /** Returns the login for the registry of an image, if the worker has one. */
  readonly loginFor: (image: string) => Promise<RegistryLogin | undefined>
  readonly prepare: PrepareContainerTask
  /** Closes the container runtime. Call this function after the tasks were killed and their files were wiped. */
  readonly close: () => void
}

/** Removes the containers of the node's earlier runs and of dead workers, and returns the node's runtime. */
export type OpenContainerRuntime = (nodeId: string, mount: DeliveryMount) => Promise<ContainerRuntime>

export interface ContainerEngineDependencies {
  readonly announce: AnnounceNodeEvent
  readonly clock: Clock
  /** The default is `fail`. */
  readonly ifEngineIsAway?: IfEngineIsAway
  /** Cancels the start of the node. */
  readonly signal: AbortSignal
}

// Limit: wait of a node's start for a late engine, or for containers of a killed worker. Allowed: 10 seconds.
// Beyond it: the node opens, and its containers wait.
const OPEN_WAIT_MS = 10_000

/**
 * Validates the container options, and checks that the container engine answers. Call this function before the node
 * joins, so that a configuration error does not use up a join token.
 *
 * @throws ClusterError `CONTAINER_ENGINE_UNREACHABLE`, `CONTAINER_REFUSED` or `USAGE`
 */
export async function connectContainerEngine(
  options: ContainerOptions | string,
  dependencies: ContainerEngineDependencies,
): Promise<OpenContainerRuntime> {
  const { announce, clock, signal, ifEngineIsAway = 'fail' } = dependencies
  const settings = parseContainerOptions(options)
  const { socket, registryAuth } = settings
  const loginFor = async (image: string): Promise<RegistryLogin | undefined> =>
    registryAuth === null ? undefined : await findRegistryLogin(registryAuth, parseImage(image)?.name ?? '')
  if (registryAuth !== null) await checkRegistryLogins(registryAuth)
  const api = createEngineApi(socket, clock)
  const earlier = await listAtStart(api, ifEngineIsAway, dependencies)

  return async (nodeId, outer) => {
    const files = openContainerFileMounts(outer)
    const closed = createSharedAbortController()
    const owner = createOwnerLabels(nodeId, outer.root)
    const remover = createContainerRemover(api, { announce, clock, signal: closed.signal })
    // The containers are listed again. The node's previous process may have created containers while this process was
    // waiting for the data directory.
    let listed = await listWorkerContainers(api, signal).catch(() => earlier)
    const guard = await guardAgainstLeftovers({ api, socket, owner, remover, announce, clock, closed: closed.signal })
    const watching = { clock, signal: closed.signal }
    const engine = watchEngine(api, settings, { ...watching, isDown: listed === null })
    const cleanUp = async (): Promise<void> => {
      listed ??= await listWhenEngineAnswers(api, watching)
      await guard.begin(listed)
      await engine.refreshVolumes()
      await engine.portsChecked
    }
    const clean = cleanUp()
    const waitsUntil = clock.now() + ENGINE_WAIT_MS
    const awaitClean = async (ms: number, given: AbortSignal): Promise<void> => {
      using patience = createDeadline(given, Math.max(0, ms), clock)
      await awaitUnlessAborted(clean, patience.signal).catch(() => undefined)
    }
    clean.catch(() => undefined)
    await awaitClean(OPEN_WAIT_MS, signal)
    /** The tasks that may have a container whose removal has not begun. */
    const active = new Set<string>()
    const parts = { api, settings, owner, remover, engine, active, loginFor, announce, clock }
    const prepare = createContainerPreparer({ ...parts, mount: files.own, closed: closed.signal })
    return {
      mount: files.all,
      engine,
      loginFor,
      // A container of the former run may still hold a volume or a port.
      prepare: async (task, allowed, stop) => {
        if (listed === null) await awaitClean(waitsUntil - clock.now(), stop)
        stop.throwIfAborted()
        if (listed === null) throw engineUnreachableError('since the start of the worker')
        await awaitUnlessAborted(clean, stop)
        return await prepare(task, allowed, stop)
      },
      close: () => {
        guard.release(active.size > 0 || remover.hasPending())
        closed.abort()
        files.close()
      },
    }
  }
}
