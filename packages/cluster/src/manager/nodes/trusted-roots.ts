import { type Certificate, rotationRootsOf, trustBundleOf } from '@leastwise/identity'
import { foundedCluster } from '../state/founded-cluster.ts'
import type { Store } from '../state/store.ts'

/** Gives the roots that a manager trusts now: the same array for as long as they stay the same. */
export function createTrustedRoots(store: Pick<Store, 'state'>): () => readonly Certificate[] {
  let trusted: { readonly pem: string; readonly roots: readonly Certificate[] } = { pem: '', roots: [] }
  return () => {
    const authority = foundedCluster(store.state())
    // Nodes that come back from a root which was given up still show it; TLS lets them in by the root in force.
    const pem = trustBundleOf(authority) + (authority.rotation?.givenUp ?? []).join('')
    if (trusted.pem !== pem) trusted = { pem, roots: rotationRootsOf(authority) }
    return trusted.roots
  }
}
