import { ClusterError } from '../errors.ts'
import { holdSocket } from './listen-alone.ts'
import { workerSocket } from './socket-paths.ts'

/**
 * Keeps a second worker out of a data directory, who would use the same identity and sweep the first one's files away.
 *
 * @param shown - What its user calls the directory.
 * @returns what gives the directory back.
 */
export async function takeDirectory(dataDirectory: string, shown: string = dataDirectory): Promise<() => void> {
  const leave = await holdSocket(workerSocket(dataDirectory))
  if (leave === null) throw new ClusterError('ALREADY_RUNNING', `another worker runs in ${shown}; stop it first`)
  return leave
}
