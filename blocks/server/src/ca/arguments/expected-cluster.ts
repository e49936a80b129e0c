// With a missing volume or a wrong database, a server would start another CA, which none of its machines trusts. If the
// host names its cluster, the server refuses to start instead.

import { checkArgument, optional } from '@leastwise/base'
import { CLUSTER_ID } from '@leastwise/identity/certificate/option-rules.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'

/** The checks of the option `clusterId`. Without that option, both pass. */
interface ExpectedCluster {
  /** Call this before a CA is created in an empty directory or store. */
  readonly checkMayBootstrap: (place: string) => void
  readonly checkStored: (place: string, storedId: string) => void
}

export function expectCluster(givenId: string | undefined): ExpectedCluster {
  // An id from a file ends with a line break.
  const expectedId = givenId?.trim()
  checkArgument('openCa', 'clusterId', expectedId, optional(CLUSTER_ID))
  return {
    checkMayBootstrap: (place) => {
      if (expectedId !== undefined)
        throw new IdentityError(
          'CLUSTER_MISSING',
          `${place} is empty or holds no CA, and the option clusterId expects the cluster ${expectedId}; check the path and its volume, or the database and its prefix, or restore a backup, or bring the CA here with moveBlocks`,
        )
    },
    checkStored: (place, storedId) => {
      if (expectedId !== undefined && expectedId !== storedId)
        throw new IdentityError(
          'CLUSTER_EXISTS',
          `${place} holds the CA of the cluster ${storedId}, and the option clusterId expects the cluster ${expectedId}; check where the CA's state is`,
        )
    },
  }
}
