import { ClusterError } from '@leastwise/contract'
import type { ClusterState } from '../state/cluster-state.ts'
import { isSealedSecret } from '../state/parts/secrets/sealed-secrets.ts'

/**
 * Refuses a plain change of a sealed secret, and a sealed change of a plain secret. A manager cannot verify the
 * operators' signature. This check only keeps an honest caller from a mistake.
 *
 * @throws ClusterError `SECRET_SEALED` or `USAGE`
 */
export function checkSealing(state: ClusterState, secretId: string, isSealedChange = false): void {
  if (isSealedSecret(state, secretId) === isSealedChange) return
  if (isSealedChange)
    throw new ClusterError('USAGE', 'the secret exists and is not sealed; remove it first, or replace it')
  throw new ClusterError(
    'SECRET_SEALED',
    'the secret is sealed, so its operators must sign each change; use secret seal, or give --trust DIR and --zone ZONE to secret rotate and secret rollback',
  )
}
