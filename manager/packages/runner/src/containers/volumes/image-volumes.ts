import { createHash } from 'node:crypto'
import { posix } from 'node:path'
import { ClusterError } from '@leastwise/contract'
import { isReservedPath, type ServiceVolume } from './container-volumes.ts'

/** A `VOLUME` of an image that is a subdirectory of a service's volume. */
export interface CoveredPath {
  readonly volume: ServiceVolume
  /** The directory in the container. */
  readonly path: string
}

const NAME_SUFFIX_CHARS = 12

const isAtOrBelow = (path: string, directory: string): boolean => `${path}/`.startsWith(`${directory}/`)

const isKept = (path: string, volumes: readonly ServiceVolume[]): boolean =>
  volumes.some((volume) => isAtOrBelow(path, volume.path))

/** Reads the paths of the `VOLUME`s from the field `Volumes` of an image's configuration. */
export const readImageVolumes = (field: unknown): readonly string[] =>
  [...new Set(Object.keys(Object(field) as object).map((path) => posix.resolve('/', path)))].filter(
    (path) => !isReservedPath(path),
  )

/** Returns the `VOLUME`s for which the engine would mount an anonymous volume over a part of a service's volume. */
export function listCoveredPaths(
  volumes: readonly ServiceVolume[],
  declared: readonly string[],
): readonly CoveredPath[] {
  const innermostFirst = volumes.toSorted((a, b) => b.path.length - a.path.length)
  return declared.flatMap((path) => {
    const volume = innermostFirst.find((one) => isAtOrBelow(path, one.path))
    return volume === undefined || volume.path === path ? [] : { volume, path }
  })
}

function toRescueVolume(service: string, path: string): ServiceVolume {
  const suffix = createHash('sha256').update(path).digest('hex').slice(0, NAME_SUFFIX_CHARS)
  return { service, name: `leastwise-${service}.${suffix}`, path }
}

/**
 * Returns a named volume for each `VOLUME` of an image, if the volumes of its service keep none of them. The path in
 * the worker's option is then probably wrong, and the data would be deleted with the container.
 */
export function listRescueVolumes(
  volumes: readonly ServiceVolume[],
  declared: readonly string[],
): readonly ServiceVolume[] {
  const [first] = volumes
  if (first === undefined || declared.some((path) => isKept(path, volumes))) return []
  return declared.map((path) => toRescueVolume(first.service, path))
}

/** Returns the volumes that {@link listRescueVolumes} would name for the kept `VOLUME`s, if the service lacks them. */
export function listReplacedRescueVolumes(
  volumes: readonly ServiceVolume[],
  declared: readonly string[],
): readonly ServiceVolume[] {
  return declared
    .flatMap((path) =>
      volumes[0] !== undefined && isKept(path, volumes) ? toRescueVolume(volumes[0].service, path) : [],
    )
    .filter(({ name }) => !volumes.some((volume) => volume.name === name))
}

/**
 * Compares the `VOLUME`s of a copy's image with those of its successor.
 *
 * @throws ClusterError `CONTAINER_REFUSED` if the successor has moved a `VOLUME` out of the service's volumes.
 */
export function checkVolumesStayInUse(
  volumes: readonly ServiceVolume[],
  before: readonly string[],
  after: readonly string[],
): void {
  const isUsedBy = (declared: readonly string[], volume: ServiceVolume): boolean =>
    declared.some((path) => isAtOrBelow(path, volume.path))
  const unused = [...volumes, ...listRescueVolumes(volumes, before)].find(
    (volume) => isUsedBy(before, volume) && !isUsedBy(after, volume),
  )
  const added = after.find((path) => !before.includes(path) && !isKept(path, volumes))
  if (unused !== undefined && added !== undefined)
    throw new ClusterError(
      'CONTAINER_REFUSED',
      `the new image has its VOLUME at ${added}, and would leave the volume at ${unused.path} unused; scale the service to 0, move the data, and change --container-volume`,
    )
}
