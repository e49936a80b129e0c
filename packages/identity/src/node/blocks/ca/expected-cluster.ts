import { IdentityError } from '../../../errors.ts'
import { checkClusterId, optional } from '../../../helpers/argument-checks.ts'
import type { CaOptions } from './ca-types.ts'

/** The checks of the option `clusterId`. Without that option, both pass. */
interface ExpectedCluster {
  /** Call this before a CA is created in an empty directory or store. */
  readonly checkMayBootstrap: (place: string) => void
  readonly checkStored: (place: string, stored: string) => void
}

export function expectCluster(options: Pick<CaOptions, 'clusterId'>): ExpectedCluster {
  // An id from a file ends with a line break.
  const expected = options.clusterId?.trim()
  optional(checkClusterId)('openCa: clusterId', expected)
  return {
    checkMayBootstrap: (place) => {
      if (expected !== undefined)
        throw new IdentityError(
          'CLUSTER_MISSING',
          `${place} is empty or holds no CA, and the option clusterId expects the cluster ${expected}; check the path and its volume, or the database and its prefix, or restore a backup, or bring the CA here with moveBlocks`,
        )
    },
    checkStored: (place, stored) => {
      if (expected !== undefined && expected !== stored)
        throw new IdentityError(
          'CLUSTER_EXISTS',
          `${place} holds the CA of the cluster ${stored}, and the option clusterId expects the cluster ${expected}; check where the CA's state is`,
        )
    },
  }
}
