import { type Certificate, rotationRootsOf, trustBundleOf } from '@leastwise/identity'
import { requireFoundedAuthority } from '../state/founded-cluster.ts'
import type { ClusterStore } from '../state/store.ts'

/** Returns a function that gives the roots that a manager trusts now. It gives the same array until they change. */
export function createTrustedRoots(store: Pick<ClusterStore, 'state'>): () => readonly Certificate[] {
  let trusted: { readonly pem: string; readonly roots: readonly Certificate[] } = { pem: '', roots: [] }
  return () => {
    const authority = requireFoundedAuthority(store.state())
    // Nodes may still present a certificate from the target root of an aborted rotation. TLS accepts them through the
    // current root.
    const pem = trustBundleOf(authority) + (authority.rotation?.givenUp ?? []).join('')
    if (trusted.pem !== pem) trusted = { pem, roots: rotationRootsOf(authority) }
    return trusted.roots
  }
}
