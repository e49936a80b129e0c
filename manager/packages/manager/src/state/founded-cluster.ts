import { ClusterError } from '@leastwise/contract'
import { type Certificate, parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import type { FoundedAuthority } from '@leastwise/membership/rotation/founded.ts'
import type { ClusterState } from './cluster-state.ts'

export const requireFoundedAuthority = (state: ClusterState): FoundedAuthority => {
  if (state.authority.phase === 'unfounded')
    throw new ClusterError('JOURNAL_UNREADABLE', 'the log holds no cluster; restore the data directory from a backup')
  return state.authority
}

/** Returns the current root certificate of `state`. */
export function currentRootCertificate(state: ClusterState): Certificate {
  return parseCertificate(requireFoundedAuthority(state).roots[0].certificate)
}
