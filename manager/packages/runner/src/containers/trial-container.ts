import type { ContainerRemover } from './cleanup/remove-containers.ts'
import { type ContainerOwner, containerNameOf, labelsOf } from './container-config.ts'
import { type EngineApi, engineRefusedError, isSuccessStatus, START_TIMEOUT_MS } from './engine/engine-api.ts'

/** A container that does no work. It is removed when it is disposed. */
export interface TrialContainer extends AsyncDisposable {
  readonly name: string
}

/**
 * @param network - Makes a container that can be started, to hold an address of this network. It is a shell without
 * rights, which waits for input.
 * @throws ClusterError `CONTAINER_REFUSED` or `CONTAINER_ENGINE_UNREACHABLE`
 */
export type CreateTrialContainer = (
  taskId: string,
  image: string,
  mounts: readonly object[],
  network?: string,
) => Promise<TrialContainer>

const WAITING_SHELL = {
  Entrypoint: ['/bin/sh'],
  Cmd: ['-c', 'read line'],
  OpenStdin: true,
  User: '65534:65534',
  WorkingDir: '/',
  Healthcheck: { Test: ['NONE'] },
}
const WITHOUT_RIGHTS = { CapDrop: ['ALL'], SecurityOpt: ['no-new-privileges'], ReadonlyRootfs: true }

interface TrialContainerOptions {
  readonly owner: ContainerOwner
  readonly remover: ContainerRemover
  /** Aborts when the worker has ended. */
  readonly closed: AbortSignal
}

/** A trial container has the name and the labels of a task. So it is removed like one if the worker is killed. */
export const createTrialContainers =
  (api: EngineApi, { owner, remover, closed }: TrialContainerOptions): CreateTrialContainer =>
  async (taskId, image, mounts, network) => {
    const task = `${taskId}.trial`
    const name = containerNameOf(task, owner.run)
    const remove = async (): Promise<void> => {
      await remover.remove({ task, run: owner.run })
    }
    const body = {
      Image: image,
      Cmd: ['true'],
      Labels: labelsOf(owner, task),
      ...(network === undefined ? {} : WAITING_SHELL),
      HostConfig: {
        Mounts: mounts,
        NetworkMode: network ?? 'none',
        LogConfig: { Type: 'none' },
        ...(network === undefined ? {} : WITHOUT_RIGHTS),
      },
    }
    try {
      const request = { method: 'POST', path: '/containers/create', query: { name }, body, signal: closed } as const
      const created = await api.call(request, START_TIMEOUT_MS)
      if (!isSuccessStatus(created.status)) throw engineRefusedError('create a container', created)
    } catch (error) {
      await remove()
      throw error
    }
    return { name, [Symbol.asyncDispose]: remove }
  }
