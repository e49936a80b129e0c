import { readFileSync } from 'node:fs'
import { type ContainerOwner, containerNameOf, labelsOf } from '../container-config.ts'
import {
  type EngineApi,
  engineRefusedError,
  getNestedField,
  isSuccessStatus,
  START_TIMEOUT_MS,
} from '../engine/engine-api.ts'
import { cleanupCommandOf } from './cleanup-process.ts'

/**
 * The cleanup container has the name and the labels of a task with this id. So it is removed like one. No real task id
 * starts with a dot.
 */
export const CLEANUP_TASK_ID = '.cleanup'

/**
 * Returns the id of the container in which this process runs. The engine mounts `/etc/hostname` from a path with that
 * id.
 */
function readOwnContainerId(): string | undefined {
  try {
    return /\/([\da-f]{64})\/hostname \/etc\/hostname /.exec(readFileSync('/proc/self/mountinfo', 'utf8'))?.[1]
  } catch {
    return undefined
  }
}

/**
 * If the worker runs in a container of its engine, starts a second container that removes the worker's containers when
 * the first one has ended. The worker's cleanup process cannot do that, because it ends with the worker's container.
 *
 * The second container has the worker's image, mounts and user, but no network and no capabilities.
 *
 * @returns whether the cleanup container runs.
 * @throws ClusterError `CONTAINER_REFUSED` or `CONTAINER_ENGINE_UNREACHABLE`
 */
export async function startCleanupContainer(
  api: EngineApi,
  { socket, owner }: { readonly socket: string; readonly owner: ContainerOwner },
  signal: AbortSignal,
): Promise<boolean> {
  const id = readOwnContainerId()
  const own = id === undefined ? null : await api.call({ method: 'GET', path: `/containers/${id}/json`, signal })
  if (id === undefined || own === null || !isSuccessStatus(own.status)) return false
  const name = containerNameOf(CLEANUP_TASK_ID, owner.run)
  const body = {
    Image: getNestedField(own.body, 'Image'),
    Entrypoint: [...cleanupCommandOf(socket, owner.run), id, name],
    User: `${process.geteuid?.()}:${process.getegid?.()}`,
    Env: ['NODE_OPTIONS='],
    Labels: labelsOf(owner, CLEANUP_TASK_ID),
    Healthcheck: { Test: ['NONE'] },
    HostConfig: {
      VolumesFrom: [`${id}:ro`],
      GroupAdd: process.getgroups?.().map(String),
      // These two settings decide whether a container may use the engine's socket.
      SecurityOpt: getNestedField(own.body, 'HostConfig', 'SecurityOpt'),
      UsernsMode: getNestedField(own.body, 'HostConfig', 'UsernsMode'),
      CapDrop: ['ALL'],
      NetworkMode: 'none',
      LogConfig: { Type: 'none' },
      AutoRemove: true,
    },
  }
  for (const request of [
    { path: '/containers/create', query: { name }, body },
    { path: `/containers/${name}/start` },
  ]) {
    const answer = await api.call({ method: 'POST', ...request, signal }, START_TIMEOUT_MS)
    if (!isSuccessStatus(answer.status)) throw engineRefusedError('start the cleanup container', answer)
  }
  return true
}
