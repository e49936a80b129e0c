import { formatSpiffeBundle, parseTrustBundle, trustBundleOf } from '@leastwise/identity'
import type { BundleAnswer } from '../../contract/answers.ts'
import type { Operation } from '../../contract/operator-request.ts'
import { ClusterError } from '../../errors.ts'
import { foundedCluster } from '../state/founded-cluster.ts'
import type { OperationContext } from './operation-context.ts'

/** What the SPIFFE standard takes where nothing is said. */
const REFRESH_HINT_MS = 300_000

/** The trust bundle, for those who are to believe the cluster's workloads. */
export function bundleOperations({ store }: OperationContext): Record<string, Operation> {
  return {
    'ca/bundle': (): BundleAnswer => {
      const { spiffe } = store.state()
      if (spiffe === null)
        throw new ClusterError(
          'NOT_FOUND',
          'this cluster has no SPIFFE trust domain; start its managers with --spiffe-trust-domain DOMAIN',
        )
      const authority = foundedCluster(store.state())
      const { roots } = parseTrustBundle(trustBundleOf(authority))
      // Within one aim of a rotation the roots are two and then one, and each aim is a higher number: no number stands for two contents.
      const sequence = 2 * authority.aims + (authority.rotation?.target ? 0 : 1)
      const bundle = formatSpiffeBundle({ sequence: BigInt(sequence), refreshHintMs: REFRESH_HINT_MS, roots })
      return { trustDomain: spiffe, sequence, bundle }
    },
  }
}
