import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { type ContainerOptions, type DeliveryMount, type EngineReporter, type RegistryLogin } from '@leastwise/agent'
import type { Clock } from '@leastwise/base'
import { type AnnounceNodeEvent, ClusterError, createSharedAbortController, toPublicError } from '@leastwise/contract'
import type { Task } from '@leastwise/swarm'
import { parseImage } from '@leastwise/trust'
import {
  CONTAINER_OWNER_LABELS,
  containerCommandOf,
  containerNameOf,
  toContainerConfig,
  validateContainerTask,
} from './container-config.ts'
import { openContainerFileMounts } from './container-files.ts'
import { parseContainerOptions } from './container-options.ts'
import { createVolumeReservations, grantVolumes } from './container-volumes.ts'
import { createEngineApi } from './engine-api.ts'
import { watchEngine } from './engine-watch.ts'
import { guardAgainstLeftovers } from './leftover-containers.ts'
import { pullImage, withDefaultPortOf } from './pull-image.ts'
import { checkRegistryLogins, findRegistryLogin } from './registry-logins.ts'
import { createContainerRemover, createOwnerLabels, listWorkerContainers } from './remove-containers.ts'
import { type RunningContainer, runContainer } from './run-container.ts'
import { createEndpointGrants } from './service-endpoints.ts'

/** A container task that is ready to start: its image is present in the engine. */
export interface PreparedContainer {
  /** The image reference with a digest, or the image's id in the container engine. */
  readonly image: string
  /** The mount for the task's secret files. The files must be written before `start` is called. */
  readonly mount: DeliveryMount
  /** For the copy of a service, `ready` resolves when the container has passed its health check. It may never resolve. */
  readonly start: () => Promise<RunningContainer & { readonly ready?: Promise<void> }>
}

/** What the operators' signatures allow for a task. */
interface AllowedImage {
  /** The verified image reference. Without content trust, this is the reference in the task. */
  readonly image: string
  /** False if the operators have signed another image for the task's service. */
  readonly isImageOfService: boolean
}

/** Runs the containers of one node. */
export interface ContainerRuntime {
  /** The node's mount for secret files. This mount also lists and wipes the secret files of containers. */
  readonly mount: DeliveryMount
  readonly engine: EngineReporter
  /** Returns the login for the registry of an image, if the worker has one. */
  readonly loginFor: (image: string) => Promise<RegistryLogin | undefined>
  /**
   * Validates a task, and pulls its image.
   *
   * @param signal - Cancels the pull and the start.
   */
  readonly prepare: (task: Task, allowed: AllowedImage, signal: AbortSignal) => Promise<PreparedContainer>
  /** Closes the container runtime. Call this function after the tasks were killed and their files were wiped. */
  readonly close: () => void
}

/** Removes the containers of the node's earlier runs and of dead workers, and returns the node's runtime. */
export type OpenContainerRuntime = (nodeId: string, mount: DeliveryMount) => Promise<ContainerRuntime>

export interface ContainerEngineDependencies {
  readonly announce: AnnounceNodeEvent
  readonly clock: Clock
  /** Cancels the start of the node. */
  readonly signal: AbortSignal
}

/**
 * Validates the container options, and checks that the container engine answers. Call this function before the node
 * joins, so that a configuration error does not use up a join token.
 *
 * @throws ClusterError `CONTAINER_ENGINE_UNREACHABLE`, `CONTAINER_REFUSED` or `USAGE`
 */
export async function connectContainerEngine(
  options: ContainerOptions | string,
  { announce, clock, signal }: ContainerEngineDependencies,
): Promise<OpenContainerRuntime> {
  const settings = parseContainerOptions(options)
  const { socket, registryAuth } = settings
  const loginFor = async (image: string): Promise<RegistryLogin | undefined> =>
    registryAuth === null ? undefined : await findRegistryLogin(registryAuth, parseImage(image)?.name ?? '')
  if (registryAuth !== null) await checkRegistryLogins(registryAuth)
  const api = createEngineApi(socket, clock)
  const earlier = await listWorkerContainers(api, signal)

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
    const grantEndpoints = createEndpointGrants(settings)
    const reserveVolumes = createVolumeReservations(api, CONTAINER_OWNER_LABELS.run)
    const engine = watchEngine(api, settings, { clock, signal: closed.signal })

    const prepare: ContainerRuntime['prepare'] = async (task, { image: reference, isImageOfService }, cancelled) => {
      const taskId = task.id
      validateContainerTask(task)
      const endpoints = grantEndpoints(task, isImageOfService)
      const volumes = grantVolumes(settings.volumes, task, isImageOfService)
      const wanted = parseImage(reference)
      if (wanted === null)
        throw new ClusterError('TASK_INVALID', 'the image of the task has no valid name; write REGISTRY/NAME:TAG')
      const warn = (error: unknown): void => {
        announce({ event: 'container-engine-failed', taskId, ...toPublicError(error) })
      }
      const login = async (): Promise<RegistryLogin | undefined> => await loginFor(reference)
      const pulledName = withDefaultPortOf(task.container.image, wanted.name)
      const image = await pullImage(
        { ...wanted, name: pulledName },
        { api, login, onStale: warn, clock, signal: cancelled },
      )
      const start: PreparedContainer['start'] = async () => {
        const name = containerNameOf(taskId, owner.run)
        const reservation = await reserveVolumes(volumes, cancelled)
        const command = containerCommandOf(task, image)
        active.add(taskId)
        const running = await runContainer({
          api,
          name,
          config: toContainerConfig(task, {
            image,
            directory: join(files.own.root, taskId),
            owner,
            settings,
            endpoints,
            volumes,
          }),
          command,
          stopSignal: image.stopSignal,
          remove: async () => {
            active.delete(taskId)
            await remover.remove({ task: taskId, run: owner.run })
            reservation[Symbol.dispose]()
          },
          onEngineLost: warn,
          clock,
          signal: cancelled,
          closed: closed.signal,
        })
        if (task.slot === 0) return running
        const check = settings.noHealthCheck.includes(task.serviceName) ? null : image.healthCheck
        const hasOwnCommand = !isDeepStrictEqual(command.words, [...image.entryPoint, ...image.command])
        const ready = new Promise<void>((resolve) => {
          engine.watchCopy(task, { name, check, hasOwnCommand, exited: running.exited }, resolve)
        })
        return { ...running, ready }
      }
      return { image: image.reference, mount: files.own, start }
    }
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
