import { formatSpiffeBundle, parseTrustBundle, trustBundleOf } from '@leastwise/identity'
import type { BundleAnswer } from '../../contract/answers.ts'
import type { Operation } from '../../contract/operator-request.ts'
import { ClusterError } from '../../errors.ts'
import { foundedCluster } from '../state/founded-cluster.ts'
import type { OperationContext } from './operation-context.ts'

/** The default of the SPIFFE standard. */
const REFRESH_HINT_MS = 300_000

/** Serves the trust bundle, for peers that should trust the cluster's workloads. */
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
      // Within one aim of a rotation there are two roots and then one, and each aim has a higher number. So no sequence
      // number stands for two different bundles.
      const sequence = 2 * authority.aims + (authority.rotation?.target ? 0 : 1)
      const bundle = formatSpiffeBundle({ sequence: BigInt(sequence), refreshHintMs: REFRESH_HINT_MS, roots })
      return { trustDomain: spiffe, sequence, bundle }
    },
  }
}
