import { createHash, randomBytes } from 'node:crypto'
import { ClusterError, formatVolumeIds, warnOnce } from '@leastwise/contract'
import {
  type EngineApi,
  engineRefusedError,
  getNestedField,
  HTTP_FORBIDDEN,
  HTTP_NOT_FOUND,
  isSuccessStatus,
} from '../engine/engine-api.ts'
import type { ServiceVolume } from './container-volumes.ts'

/** The label of a volume that the worker has created. Its value is random. */
const IDENTITY_LABEL = 'leastwise.volume'
const ID_CHARS = 12

/**
 * Returns the id of each volume, or null for a volume that does not exist. A volume without the label is known by its
 * name and its options. The result is null if a proxy hides the engine's volumes.
 */
async function readVolumeIds(
  api: EngineApi,
  volumes: readonly ServiceVolume[],
  signal: AbortSignal,
): Promise<readonly (string | null)[] | null> {
  const ids: (string | null)[] = []
  for (const { name } of volumes) {
    const answer = await api.call({ method: 'GET', path: `/volumes/${name}`, signal })
    if (answer.status === HTTP_FORBIDDEN) return null
    if (!isSuccessStatus(answer.status) && answer.status !== HTTP_NOT_FOUND)
      throw engineRefusedError('inspect a volume', answer)
    const label = getNestedField(answer.body, 'Labels', IDENTITY_LABEL)
    const marks = label ?? [name, getNestedField(answer.body, 'Options', 'device')]
    const id = createHash('sha256').update(JSON.stringify(marks)).digest('hex').slice(0, ID_CHARS)
    ids.push(answer.status === HTTP_NOT_FOUND ? null : id)
  }
  return ids
}

/** Returns the list `volumeIds` of the worker's report. */
export async function reportVolumeIds(
  api: EngineApi,
  volumes: readonly ServiceVolume[],
  signal: AbortSignal,
): Promise<readonly string[]> {
  const ids = await readVolumeIds(api, volumes, signal)
  if (ids === null) return []
  const idsOf = (service: string): readonly string[] =>
    volumes.flatMap((volume, at) => (volume.service === service ? (ids[at] ?? []) : [])).sort()
  return [...new Set(volumes.map(({ service }) => service))].map((service) => formatVolumeIds(service, idsOf(service)))
}

/**
 * Refuses a copy whose data is still in a volume that the worker has made for a wrong path in its options. The copy
 * would start empty after the operator has corrected that path.
 *
 * @throws ClusterError `CONTAINER_REFUSED` or `CONTAINER_ENGINE_UNREACHABLE`
 */
export async function checkNoDataIsLeft(
  api: EngineApi,
  replaced: readonly ServiceVolume[],
  signal: AbortSignal,
): Promise<void> {
  const ids = (await readVolumeIds(api, replaced, signal)) ?? []
  const left = replaced.find((_, at) => typeof ids[at] === 'string')
  if (left !== undefined)
    throw new ClusterError(
      'CONTAINER_REFUSED',
      `the files of ${left.path} are in the volume ${left.name}; move them and remove that volume, or return to the former --container-volume`,
    )
}

/**
 * Checks that the volumes of a copy are those that hold its data, and creates its other volumes with an identity.
 *
 * @throws ClusterError `CONTAINER_REFUSED` or `CONTAINER_ENGINE_UNREACHABLE`
 */
export async function ensureVolumes(
  api: EngineApi,
  volumes: readonly ServiceVolume[],
  expectedIds: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const ids = await readVolumeIds(api, volumes, signal)
  if (ids === null) {
    warnOnce('LEASTWISE_CONTAINER', 'The worker cannot notice a lost volume, because it may not inspect volumes.')
    return
  }
  if (expectedIds.some((id) => !ids.includes(id)))
    throw new ClusterError(
      'CONTAINER_REFUSED',
      'the volume of the service is missing, or is another one than before; look at service ls',
    )
  for (const { name } of volumes.filter((_, at) => ids[at] === null)) {
    const body = { Name: name, Labels: { [IDENTITY_LABEL]: randomBytes(ID_CHARS).toString('hex') } }
    const answer = await api.call({ method: 'POST', path: '/volumes/create', body, signal })
    // If a proxy forbids the request, the engine creates the volume for the container.
    if (!isSuccessStatus(answer.status) && answer.status !== HTTP_FORBIDDEN)
      throw engineRefusedError('create a volume', answer)
  }
}
