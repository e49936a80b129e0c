import type { ContainerConfig } from '../container-config.ts'
import {
  type EngineApi,
  engineRefusedError,
  getNestedField,
  isSuccessStatus,
  START_TIMEOUT_MS,
} from '../engine/engine-api.ts'
import { type ContainerCommand, createContainerFileReader, inspectStart } from './start-scripts.ts'

export interface CreateContainerOptions {
  readonly api: EngineApi
  readonly name: string
  readonly config: ContainerConfig
  readonly command: ContainerCommand
  /** Cancels the start. */
  readonly signal: AbortSignal
  /** Aborts when the worker has ended. */
  readonly closed: AbortSignal
}

/**
 * Creates a container. The files of an image can be read only through a container. So the container is created again,
 * without the engine's init, if those files show that the image has its own.
 *
 * @throws ClusterError `CONTAINER_REFUSED` or `CONTAINER_ENGINE_UNREACHABLE`
 */
export async function createContainer({
  api,
  name,
  config,
  command,
  signal,
  closed,
}: CreateContainerOptions): Promise<{ readonly id: string; readonly hasWrapper: boolean }> {
  const create = async (body: ContainerConfig): Promise<string> => {
    // The create request is never cancelled, and its answer is always awaited. A cancelled request could still create
    // the container after the worker has tried to remove it.
    const request = { method: 'POST', path: '/containers/create', query: { name }, body, signal: closed } as const
    const created = await api.call(request, START_TIMEOUT_MS)
    if (!isSuccessStatus(created.status)) throw engineRefusedError('create the container', created)
    return String(getNestedField(created.body, 'Id'))
  }
  const id = await create(config)
  const { hasOwnInit, hasWrapper } = await inspectStart(command, createContainerFileReader(api, name, signal))
  if (!hasOwnInit || !config.HostConfig.Init) return { id, hasWrapper }
  await api.call({ method: 'DELETE', path: `/containers/${name}`, query: { v: '1' }, signal: closed }, START_TIMEOUT_MS)
  return { id: await create({ ...config, HostConfig: { ...config.HostConfig, Init: false } }), hasWrapper }
}
