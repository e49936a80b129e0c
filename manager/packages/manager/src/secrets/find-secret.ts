import { ClusterError } from '@leastwise/contract'
import { inspectSecret, type SecretDetails, secretByName } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { ClusterState } from '../state/cluster-state.ts'

/** Returns the secret with this id or name, or null. */
export const lookUpSecret = ({ secrets }: ClusterState, given: string): SecretDetails | null =>
  inspectSecret(secrets, given) ?? secretByName(secrets, given)

/** @throws ClusterError `NOT_FOUND` */
export function findSecret(state: ClusterState, given: string, target?: string): SecretDetails {
  const found = lookUpSecret(state, given)
  const wanted =
    target === undefined ? 'there is no secret with this name or id' : `there is no secret for the file ${target}`
  if (found === null) throw new ClusterError('NOT_FOUND', `${wanted}; look at the list of secrets`)
  return found
}
