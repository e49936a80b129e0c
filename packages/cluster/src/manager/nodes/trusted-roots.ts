import { type Certificate, rotationRootsOf, trustBundleOf } from '@leastwise/identity'
import { foundedCluster } from '../state/founded-cluster.ts'
import type { Store } from '../state/store.ts'

/** Returns a function that gives the roots that a manager trusts now. It gives the same array until they change. */
export function createTrustedRoots(store: Pick<Store, 'state'>): () => readonly Certificate[] {
  let trusted: { readonly pem: string; readonly roots: readonly Certificate[] } = { pem: '', roots: [] }
  return () => {
    const authority = foundedCluster(store.state())
    // Nodes may still present a certificate from the target root of an aborted rotation. TLS accepts them through the
    // current root.
    const pem = trustBundleOf(authority) + (authority.rotation?.givenUp ?? []).join('')
    if (trusted.pem !== pem) trusted = { pem, roots: rotationRootsOf(authority) }
    return trusted.roots
  }
}
