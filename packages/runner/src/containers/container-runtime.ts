import { type ContainerOptions, type DeliveryMount, type EngineReporter, type RegistryLogin } from '@leastwise/agent'
import type { Clock } from '@leastwise/base'
import {
  type AnnounceNodeEvent,
  createSharedAbortController,
  errorCodeOf,
  toPublicError,
  warnOnce,
} from '@leastwise/contract'
import { parseImage } from '@leastwise/trust'
import { openContainerFileMounts } from './container-files.ts'
import { parseContainerOptions } from './container-options.ts'
import { createContainerPreparer, type PrepareContainerTask } from './container-preparer.ts'
import { createEngineApi, type EngineApi } from './engine-api.ts'
import { watchEngine } from './engine-watch.ts'
import { guardAgainstLeftovers } from './leftover-containers.ts'
import { checkRegistryLogins, findRegistryLogin } from './registry-logins.ts'
import {
  createContainerRemover,
  createOwnerLabels,
  listWorkerContainers,
  type WorkerContainer,
} from './remove-containers.ts'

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
  /** Whether to wait for an engine that does not run yet. By default the start fails at once. */
  readonly waitsForEngine?: boolean
  /** Cancels the start of the node. */
  readonly signal: AbortSignal
}

// Limit (Secrets and tasks): wait of a starting worker for its container engine | 5 minutes | `CONTAINER_ENGINE_UNREACHABLE`
const ENGINE_WAIT_MS = 300_000
const RETRY_PAUSE_MS = 1000

async function listWhenEngineAnswers(
  api: EngineApi,
  { waitsForEngine = false, clock, signal }: ContainerEngineDependencies,
): Promise<readonly WorkerContainer[]> {
  const endsAt = clock.now() + ENGINE_WAIT_MS
  for (;;) {
    try {
      return await listWorkerContainers(api, signal)
    } catch (error) {
      const { message } = toPublicError(error)
      // A missing right does not come with time.
      const isAway = errorCodeOf(error) === 'CONTAINER_ENGINE_UNREACHABLE' && !message.includes('EACCES')
      if (!waitsForEngine || !isAway || clock.now() >= endsAt) throw error
      warnOnce('LEASTWISE_CONTAINER', `The worker waits for five minutes. CONTAINER_ENGINE_UNREACHABLE: ${message}`)
    }
    await clock.sleep(RETRY_PAUSE_MS, { signal })
  }
}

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
  const { announce, clock, signal } = dependencies
  const settings = parseContainerOptions(options)
  const { socket, registryAuth } = settings
  const loginFor = async (image: string): Promise<RegistryLogin | undefined> =>
    registryAuth === null ? undefined : await findRegistryLogin(registryAuth, parseImage(image)?.name ?? '')
  if (registryAuth !== null) await checkRegistryLogins(registryAuth)
  const api = createEngineApi(socket, clock)
  const earlier = await listWhenEngineAnswers(api, dependencies)

  return async (nodeId, outer) => {
    const files = openContainerFileMounts(outer)
    const closed = createSharedAbortController()
    const owner = createOwnerLabels(nodeId, outer.root)
    const remover = createContainerRemover(api, { announce, clock, signal: closed.signal })
    // The containers are listed again. The node's previous process may have created containers while this process was
    // waiting for the data directory.
    const listed = await listWorkerContainers(api, signal).catch(() => earlier)
    const release = await guardAgainstLeftovers(listed, {
      api,
      socket,
      owner,
      remover,
      announce,
      clock,
      signal,
      closed: closed.signal,
    })
    /** The tasks that may have a container whose removal has not begun. */
    const active = new Set<string>()
    const engine = watchEngine(api, settings, { clock, signal: closed.signal })
    await engine.refreshVolumes()
    const parts = { api, settings, owner, remover, engine, active, loginFor, announce, clock }
    const prepare = createContainerPreparer({ ...parts, mount: files.own, closed: closed.signal })
    return {
      mount: files.all,
      engine,
      loginFor,
      prepare,
      close: () => {
        release(active.size > 0 || remover.hasPending())
        closed.abort()
        files.close()
      },
    }
  }
}
