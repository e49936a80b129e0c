import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { rotationRootsOf, trustBundleOf } from '@leastwise/membership/rotation/bundles.ts'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import type { ClusterStore } from '../state/store.ts'

/**
 * Creates a function that returns the root certificates that the manager trusts now. The function returns the same
 * array until the roots change.
 */
export function createTrustedRootsGetter(store: Pick<ClusterStore, 'state'>): () => readonly Certificate[] {
  let trusted: { readonly pem: string; readonly roots: readonly Certificate[] } = { pem: '', roots: [] }
  return () => {
    const authority = requireFoundedAuthority(store.state())
    // Nodes may still present a certificate from the target root of an aborted rotation. TLS accepts such a certificate
    // through the current root.
    const pem = trustBundleOf(authority) + (authority.rotation?.givenUp ?? []).join('')
    if (trusted.pem !== pem) trusted = { pem, roots: rotationRootsOf(authority) }
    return trusted.roots
  }
}
