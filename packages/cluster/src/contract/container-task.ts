import { DEFAULT_FILE_MODE } from '@leastwise/secrets'
import type { SecretFile, Task } from '@leastwise/swarm'
import { ClusterError } from '../errors.ts'

/**
 * Whether a task runs in a container. Having an image is not enough, because every task from a Docker Swarm manager has
 * an image. Tasks from Docker Swarm are recognized by their service id, and their commands run as ordinary programs.
 */
export const isContainerTask = ({ container, serviceId }: Task): boolean => container.image !== '' && serviceId === ''

const WORLD_READABLE_MODE = 0o444

/**
 * Returns the mode of a secret file in a container. A file without an owner and with the default mode becomes readable
 * by all users of the container. This is needed because the image chooses the user that reads the file, and that user
 * may change.
 */
export const containerFileMode = ({ uid, gid, mode }: Pick<SecretFile, 'gid' | 'mode' | 'uid'>): number =>
  uid === '' && gid === '' && mode === DEFAULT_FILE_MODE ? WORLD_READABLE_MODE : mode

export const secretInContainerEnvVarError = (): ClusterError =>
  new ClusterError(
    'TASK_INVALID',
    'a container cannot have a secret in a variable, since the engine writes variables to its disk; give the path /run/secrets/FILE',
  )
