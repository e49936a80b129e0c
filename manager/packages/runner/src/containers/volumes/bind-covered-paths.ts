import { randomUUID } from 'node:crypto'
import { posix } from 'node:path'
import { ClusterError } from '@leastwise/contract'
import { toVolumeMount } from '../container-config.ts'
import { type EngineApi, getNestedField, HTTP_NOT_FOUND, isSuccessStatus, readPathStat } from '../engine/engine-api.ts'
import type { TrialContainer } from '../trial-container.ts'
import type { CoveredPath } from './image-volumes.ts'

/** In Go's file mode, the highest bit marks a directory. */
const FIRST_DIRECTORY_MODE = 2 ** 31

interface BindOptions {
  readonly api: EngineApi
  readonly createTrial: (mounts: readonly object[]) => Promise<TrialContainer>
  readonly signal: AbortSignal
}

const notCoveredError = ({ path, volume }: CoveredPath, why: string): ClusterError =>
  new ClusterError(
    'CONTAINER_REFUSED',
    `the VOLUME ${path} of the image cannot be kept in the volume ${volume.name}, because ${why}; give that path a --container-volume of its own`,
  )

/**
 * Refuses a path that leads through a symbolic link. The engine would follow the link on its own machine, so an image
 * could mount any directory of that machine. The caller has reserved the volume, so no copy can add a link afterwards.
 */
async function checkHasNoLink(covered: CoveredPath, { api, createTrial, signal }: BindOptions): Promise<void> {
  const { volume, path } = covered
  // The first mount fills a new volume with the files of the image. No `VOLUME` can hide a part of the second mount.
  let place = `/${randomUUID()}`
  await using trial = await createTrial([toVolumeMount(volume), toVolumeMount({ ...volume, path: place })])
  for (const name of posix.relative(volume.path, path).split('/')) {
    place = `${place}/${name}`
    const request = { path: `/containers/${trial.name}/archive`, query: { path: place }, signal }
    const response = (await api.stream({ method: 'HEAD', ...request })).resume()
    if (response.statusCode === HTTP_NOT_FOUND) return
    if (!(Number(getNestedField(readPathStat(response), 'mode')) >= FIRST_DIRECTORY_MODE))
      throw notCoveredError(covered, `${name} is not a directory there`)
  }
}

/**
 * Returns the binds that mount subdirectories of a service's volumes at the `VOLUME`s of an image. The engine then
 * creates no anonymous volumes for these paths.
 *
 * @throws ClusterError `CONTAINER_REFUSED` or `CONTAINER_ENGINE_UNREACHABLE`
 */
export async function bindCoveredPaths(all: readonly CoveredPath[], options: BindOptions): Promise<readonly string[]> {
  const { api, signal } = options
  const binds: string[] = []
  for (const covered of all) {
    const { volume, path } = covered
    if (path.includes(':')) throw notCoveredError(covered, 'it has a colon')
    await checkHasNoLink(covered, options)
    const { status, body } = await api.call({ method: 'GET', path: `/volumes/${volume.name}`, signal })
    const root = getNestedField(body, 'Mountpoint')
    if (!isSuccessStatus(status) || getNestedField(body, 'Driver') !== 'local' || typeof root !== 'string')
      throw notCoveredError(covered, 'the engine names no local directory for that volume')
    binds.push(`${posix.join(root, posix.relative(volume.path, path))}:${path}`)
  }
  return binds
}
