import { randomBytes } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { type Clock, createBackoff } from '@leastwise/base'
import { type AnnounceNodeEvent, toPublicError } from '@leastwise/contract'
import { CONTAINER_OWNER_LABELS, type ContainerOwner, containerNameOf } from '../container-config.ts'
import {
  type EngineApi,
  engineRefusedError,
  getNestedField,
  HTTP_CONFLICT,
  HTTP_NOT_FOUND,
  isSuccessStatus,
} from '../engine/engine-api.ts'

/** A container that some worker has created. */
export interface WorkerContainer extends ContainerOwner {
  readonly task: string
  /** The container's state as the engine reports it, such as `running` or `exited`. */
  readonly state: unknown
  readonly createdAt: number
}

/** Removes containers with their anonymous volumes. A container that runs is killed. */
export interface ContainerRemover {
  /**
   * Removes a container. Resolves after the first attempt, and never rejects. A failure is reported as an event, and
   * the removal is retried.
   */
  readonly remove: (container: Pick<WorkerContainer, 'run' | 'task'>) => Promise<void>
  /** Whether the removal of any container is still pending. */
  readonly hasPending: () => boolean
}

const RUN_ID_BYTES = 6
/** The pause between retries, and the maximum number of retries, while the engine is already removing the container. */
const PAUSE_AFTER_CONFLICT_MS = 50
const MAX_RETRIES_AFTER_HTTP_CONFLICT = 100
const FIRST_RETRY_PAUSE_MS = 1_000
const LONGEST_RETRY_PAUSE_MS = 30_000

/** Lists the containers of all workers that use this engine, or those of them that pass further filters of the engine. */
export async function listWorkerContainers(
  api: EngineApi,
  signal: AbortSignal,
  filters: Readonly<Record<string, readonly string[]>> = {},
): Promise<readonly WorkerContainer[]> {
  const query = { all: '1', filters: JSON.stringify({ label: [CONTAINER_OWNER_LABELS.run], ...filters }) }
  const answer = await api.call({ method: 'GET', path: '/containers/json', query, signal })
  if (!isSuccessStatus(answer.status) || !Array.isArray(answer.body))
    throw engineRefusedError('list containers', answer)
  return answer.body.flatMap((one: unknown) => {
    const label = (name: keyof typeof CONTAINER_OWNER_LABELS): string =>
      String(getNestedField(one, 'Labels', CONTAINER_OWNER_LABELS[name]))
    const found = {
      node: label('node'),
      run: label('run'),
      root: label('root'),
      device: label('device'),
      boot: label('boot'),
      task: label('task'),
    }
    // The container's name is checked too. The labels are not enough, because a container also inherits labels from its
    // image.
    const names = getNestedField(one, 'Names')
    return Array.isArray(names) && names.includes(`/${containerNameOf(found.task, found.run)}`)
      ? [{ ...found, state: getNestedField(one, 'State'), createdAt: 1000 * Number(getNestedField(one, 'Created')) }]
      : []
  })
}

const deviceIdOfParentDirectory = (root: string): string => String(statSync(dirname(root)).dev)

function readBootId(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
  } catch {
    // The error is ignored, because the worker may run as a system service with restricted access to /proc.
    return ''
  }
}

/** Returns the labels that identify this worker process as the owner of its containers. */
export const createOwnerLabels = (node: string, root: string): ContainerOwner => ({
  node,
  run: randomBytes(RUN_ID_BYTES).toString('hex'),
  root,
  device: deviceIdOfParentDirectory(root),
  boot: readBootId(),
})

/**
 * Whether the worker that created a container is dead. This is true if the current worker has taken over that worker's
 * secrets directory, if the machine has restarted, or if that directory no longer exists. (Each worker wipes the
 * directories of dead workers at startup.) The device numbers are compared too, because the current worker cannot see
 * the directory of a worker in another mount namespace.
 */
export function isContainerOrphaned({ root, device, boot, state }: WorkerContainer, own: ContainerOwner): boolean {
  if (root === own.root) return true
  if (boot !== own.boot && boot !== '' && own.boot !== '' && state !== 'running') return true
  try {
    return deviceIdOfParentDirectory(root) === device && statSync(root, { throwIfNoEntry: false }) === undefined
  } catch {
    return false
  }
}

/** @param signal - Ends the retries. */
export function createContainerRemover(
  api: EngineApi,
  {
    announce,
    clock,
    signal,
  }: { readonly announce: AnnounceNodeEvent; readonly clock: Clock; readonly signal: AbortSignal },
): ContainerRemover {
  const pending = new Set<string>()
  const attempt = async (name: string): Promise<void> => {
    for (let busy = 0; pending.has(name); busy += 1) {
      const query = { force: '1', v: '1' }
      const answer = await api.call({ method: 'DELETE', path: `/containers/${name}`, query, signal })
      if (isSuccessStatus(answer.status) || answer.status === HTTP_NOT_FOUND) pending.delete(name)
      else if (answer.status === HTTP_CONFLICT && busy < MAX_RETRIES_AFTER_HTTP_CONFLICT)
        await clock.sleep(PAUSE_AFTER_CONFLICT_MS, { signal })
      else throw engineRefusedError('remove a container', answer)
    }
  }
  const retry = async (name: string): Promise<void> => {
    const backoff = createBackoff({ firstMs: FIRST_RETRY_PAUSE_MS, maxMs: LONGEST_RETRY_PAUSE_MS })
    while (pending.has(name)) {
      await clock.sleep(backoff.next(), { signal })
      await attempt(name).catch(() => undefined)
    }
  }
  return {
    remove: async ({ task, run }) => {
      const name = containerNameOf(task, run)
      pending.add(name)
      await attempt(name).catch((error: unknown) => {
        if (signal.aborted) return
        announce({ event: 'container-engine-failed', taskId: task, ...toPublicError(error) })
        retry(name).catch(() => undefined)
      })
    },
    hasPending: () => pending.size > 0,
  }
}
