import type { Task } from '@leastwise/swarm'
import type { ServiceVolume } from './container-volumes.ts'
import { checkVolumesStayInUse } from './image-volumes.ts'
import type { PulledImage } from './pull-image.ts'

/** Compares the image of a copy's successor with the images that this worker has started for the service. */
export interface SuccessorCheck {
  readonly started: (copy: Task, image: PulledImage) => void
  /** @throws ClusterError `CONTAINER_REFUSED` if the old copy must not stop for this successor. */
  readonly check: (preparation: Task, image: PulledImage, volumes: readonly ServiceVolume[]) => void
}

const MAX_IMAGES_PER_SERVICE = 8
const MAX_SERVICES = 1000

export function createSuccessorCheck(): SuccessorCheck {
  /** The images of each service, the newest first. */
  const history = new Map<string, readonly PulledImage[]>()
  return {
    started: ({ serviceName }, image) => {
      const others = (history.get(serviceName) ?? []).filter(({ reference }) => reference !== image.reference)
      history.delete(serviceName)
      history.set(serviceName, [image, ...others].slice(0, MAX_IMAGES_PER_SERVICE))
      const [oldest = ''] = history.keys()
      if (history.size > MAX_SERVICES) history.delete(oldest)
    },
    check: ({ serviceName }, image, volumes) => {
      const images = history.get(serviceName) ?? []
      const [last] = images
      // The return to a former version is always allowed.
      if (last === undefined || images.some(({ reference }) => reference === image.reference)) return
      checkVolumesStayInUse(volumes, last.volumes, image.volumes)
    },
  }
}
