import { posix } from 'node:path'
import { ClusterError } from '@leastwise/contract'
import type { Task } from '@leastwise/swarm'
import { type EngineApi, engineRefusedError, isSuccessStatus } from '../engine/engine-api.ts'

/** A named volume of the engine that the copies of one service get. */
export interface ServiceVolume {
  readonly service: string
  readonly name: string
  /** The directory in the container. */
  readonly path: string
}

/** The names of all services with a volume must fit into the worker's report to its manager. */
// Limit: volumes of a worker. Beyond it: `USAGE`.
const MAX_VOLUMES = 64
const VOLUME_PATTERN = /^([a-z][\da-z-]{0,39})=(?:([\dA-Za-z][\w.-]{1,127}):)?(\/[^\p{C}:]*)$/u

/** Whether a path is the root of the container, or in the directory of its secrets. */
export const isReservedPath = (path: string): boolean => /^(?:\/|\/run\/secrets(?:\/.*)?)?$/.test(path)

function parseVolume(text: string): ServiceVolume {
  const [, service, name, given = ''] = VOLUME_PATTERN.exec(text.trim()) ?? []
  const path = posix.normalize(given).replace(/\/$/, '')
  if (service === undefined)
    throw new ClusterError(
      'USAGE',
      `${JSON.stringify(text)} is not a volume; write SERVICE=[VOLUME_NAME:]PATH, with an absolute path in the container`,
    )
  if (isReservedPath(path))
    throw new ClusterError('USAGE', 'a volume cannot be at / or in /run/secrets; choose another path')
  return { service, name: name ?? `leastwise-${service}`, path }
}

/** @throws ClusterError `USAGE` */
export function parseVolumes(texts: readonly string[]): readonly ServiceVolume[] {
  if (texts.length > MAX_VOLUMES)
    throw new ClusterError('USAGE', `a worker has at most ${MAX_VOLUMES} volumes; leave some out`)
  const volumes = texts.map(parseVolume)
  for (const [at, { service, name, path }] of volumes.entries()) {
    const earlier = volumes.slice(0, at)
    if (earlier.some((other) => other.service === service && other.path === path))
      throw new ClusterError('USAGE', `the service ${service} has two volumes at ${path}; leave one out`)
    if (earlier.some((other) => other.name === name))
      throw new ClusterError(
        'USAGE',
        `two volumes have the name ${name}; write SERVICE=VOLUME_NAME:PATH, with different names`,
      )
  }
  return volumes
}

/**
 * Returns the volumes of a task. Only the copies of a service get its volumes.
 *
 * @param isImageOfService - False if the operators have signed another image for the task's service.
 * @throws ClusterError `TASK_UNTRUSTED`
 */
export function grantVolumes(
  all: readonly ServiceVolume[],
  { serviceName, slot }: Task,
  isImageOfService: boolean,
): readonly ServiceVolume[] {
  const volumes = slot === 0 ? [] : all.filter(({ service }) => service === serviceName)
  if (volumes.length === 0 || isImageOfService) return volumes
  throw new ClusterError(
    'TASK_UNTRUSTED',
    `NOT_SIGNED: the operators have signed another image for the service ${serviceName}, which has a volume; sign this one with --service ${serviceName}`,
  )
}

/**
 * Reserves volumes for one container, until the result is disposed. Two database servers on one volume would destroy
 * its data.
 *
 * @throws ClusterError `CONTAINER_REFUSED` if a container of any worker uses one of the volumes.
 */
export type ReserveVolumes = (volumes: readonly ServiceVolume[], signal: AbortSignal) => Promise<Disposable>

export const volumeInUseError = (name: string): ClusterError =>
  new ClusterError(
    'CONTAINER_REFUSED',
    `another copy uses the volume ${name}; run one copy of the service on each engine`,
  )

/** @param ownerLabel - A label that all containers of workers have. Other containers, such as a backup, do not count. */
export function createVolumeReservations(api: EngineApi, ownerLabel: string): ReserveVolumes {
  const reserved = new Set<string>()
  const checkUnused = async (name: string, signal: AbortSignal): Promise<void> => {
    const query = { filters: JSON.stringify({ label: [ownerLabel], volume: [name] }) }
    const answer = await api.call({ method: 'GET', path: '/containers/json', query, signal })
    if (!isSuccessStatus(answer.status) || !Array.isArray(answer.body))
      throw engineRefusedError('list containers', answer)
    if (answer.body.length > 0) throw volumeInUseError(name)
  }
  return async (volumes, signal) => {
    const names = new Set(volumes.map(({ name }) => name))
    for (const name of names) if (reserved.has(name)) throw volumeInUseError(name)
    for (const name of names) reserved.add(name)
    const release = (): void => {
      for (const name of names) reserved.delete(name)
      names.clear()
    }
    try {
      for (const name of names) await checkUnused(name, signal)
    } catch (error) {
      release()
      throw error
    }
    return { [Symbol.dispose]: release }
  }
}
