import { ClusterError, SEALED_LABEL } from '@leastwise/contract'
import type { Task } from '@leastwise/swarm'

export const hasSealedSecrets = ({ container }: Task): boolean => container.labels[SEALED_LABEL] !== undefined

/**
 * Returns the files that hold sealed secrets, according to the manager. The admission compares them with the signature.
 *
 * @throws ClusterError `TASK_INVALID`
 */
export function sealedFilesOf({ container }: Task): readonly string[] {
  try {
    const files: unknown = JSON.parse(container.labels[SEALED_LABEL] ?? '[]')
    if (Array.isArray(files)) return files.map(String)
  } catch {
    // The function throws its own error below.
  }
  throw new ClusterError('TASK_INVALID', 'the manager sent the sealed secrets in an unknown format; update this worker')
}

export const readerKeyMissingError = (): ClusterError =>
  new ClusterError('SECRET_SEALED', 'the secret is sealed; give this node a reader key')
