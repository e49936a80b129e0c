import type { AdmittedTask, ContainerOptions } from '@leastwise/agent'
import { ClusterError, isContainerTask } from '@leastwise/contract'
import type { Task } from '@leastwise/swarm'
import type { PreparedContainer } from './container-preparer.ts'
import type { ContainerEngineDependencies, ContainerRuntime, OpenContainerRuntime } from './container-runtime.ts'

// Every node loads this file. The other files of this folder are loaded only by a node that has a container engine.

/** Checks the node's container engine, if the node has one. */
export async function connectEngineIfConfigured(
  options: ContainerOptions | string | undefined,
  ports: ContainerEngineDependencies,
): Promise<OpenContainerRuntime | null> {
  if (options === undefined) return null
  const { connectContainerEngine } = await import('./container-runtime.ts')
  return await connectContainerEngine(options, ports)
}

interface PrepareContainerOptions {
  readonly containers: ContainerRuntime | undefined
  /** The verdict on the task; undefined on a node without content trust. */
  readonly admitted: Pick<AdmittedTask, 'claimVolumes' | 'image' | 'isImageOfService'> | undefined
  readonly post: (taskId: string, state: 'preparing') => void
  readonly signal: AbortSignal
}

/** Pulls the image of a task. Returns null if the task has no image. */
export async function prepareContainer(
  task: Task,
  options: PrepareContainerOptions,
): Promise<PreparedContainer | null> {
  const { containers, admitted, post, signal } = options
  if (!isContainerTask(task)) return null
  if (containers === undefined)
    throw new ClusterError('TASK_INVALID', 'this worker runs no containers; start it with --containers SOCKET')
  const image = admitted === undefined ? task.container.image : admitted.image
  if (image === null) throw new ClusterError('TASK_UNTRUSTED', 'NOT_SIGNED: the image of the task is not verified')
  post(task.id, 'preparing')
  const isImageOfService = (await admitted?.isImageOfService()) ?? true
  return await containers.prepare(task, { image, isImageOfService, claimVolumes: admitted?.claimVolumes }, signal)
}
