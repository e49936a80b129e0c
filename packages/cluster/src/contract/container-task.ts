import { DEFAULT_FILE_MODE } from '@leastwise/secrets'
import type { SecretFile, Task } from '@leastwise/swarm'
import { ClusterError } from '../errors.ts'

/** Each task of Docker's manager has an image and belongs to a service. Its command runs as a program. */
export const isContainerTask = ({ container, serviceId }: Task): boolean => container.image !== '' && serviceId === ''

const READABLE_BY_ALL = 0o444

/**
 * Returns the mode of a secret file in a container. The image decides which user reads the file, and may change its
 * user. So all users of the container can read a file that has no owner and the default mode.
 */
export const containerFileMode = ({ uid, gid, mode }: Pick<SecretFile, 'gid' | 'mode' | 'uid'>): number =>
  uid === '' && gid === '' && mode === DEFAULT_FILE_MODE ? READABLE_BY_ALL : mode

export const secretInVariableError = (): ClusterError =>
  new ClusterError(
    'TASK_INVALID',
    'a container cannot have a secret in a variable, since the engine writes variables to its disk; give the path /run/secrets/FILE',
  )
