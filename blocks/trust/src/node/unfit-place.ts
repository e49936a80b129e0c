import { describeUnfitPlace } from '@leastwise/storage/directory/replaced-places.ts'
import { TrustError } from '../errors.ts'

/** Call it before a directory for keys or seen metadata is created, with the path as the application has given it. */
export function refuseUnfitPlace(directory: string): void {
  const problem = describeUnfitPlace(directory)
  if (problem !== null) throw new TrustError('STATE_FAILED', problem)
}
