// Decides which of the roots in a verified list a machine trusts. `verifyEvictionList` and `openIdentity` both ask here.

import type { Certificate } from '../../certificate/certificate.ts'
import { formatCertificateChain, parseCertificateChain } from '../../certificate/chain.ts'
import { parseTrustBundle } from '../../certificate/trust-bundle.ts'

/** The roots that a machine trusts, in PEM. During a rotation, `trustBundle` includes `nextRoot`. */
export interface Roots {
  readonly trustBundle: string
  readonly nextRoot: string | null
}

interface Machine {
  readonly trustBundle: string
  /** Throws unless `root` has signed `copy` for `newRoot`. */
  readonly checkCopy: (root: Certificate, newRoot: Certificate, copy: Certificate) => Promise<unknown>
  /** What the machine's own certificate says, if the caller has it. */
  readonly ownChain: {
    readonly vouchesFor: (root: Certificate) => boolean
    readonly nearestAmong: (roots: readonly Certificate[]) => readonly Certificate[]
  } | null
}

/**
 * Returns the roots to trust after a verified list. A new root counts only if a trusted root has cross-signed it. A
 * root that the list does not name is dropped, unless the machine's own certificate is from it.
 *
 * @param listedPem - The roots in the list: the current one, and in a rotation the new one and its cross-signed copy.
 */
export async function rootsAfterList(listedPem: string, machine: Machine): Promise<Roots> {
  const { ownChain } = machine
  const unchangedRoots = { trustBundle: machine.trustBundle, nextRoot: null }
  // The list of a CA that has never rotated has no roots.
  const [root, newRoot, crossSigned] = listedPem === '' ? [] : parseCertificateChain(listedPem)
  if (root === undefined) return unchangedRoots
  const trustBundle = root.pem + (newRoot?.pem ?? '')
  const listedRoots = { trustBundle, nextRoot: newRoot?.pem ?? null }
  // The machine already trusts exactly these roots, so they need no check. The list only says which one is the next.
  if (trustBundle === machine.trustBundle) return listedRoots
  if (!machine.trustBundle.includes(root.pem) && ownChain?.vouchesFor(root) !== true) return unchangedRoots

  if (ownChain !== null) {
    const { roots: trustedRoots } = parseTrustBundle(machine.trustBundle)
    const ownRoots = ownChain.nearestAmong([...trustedRoots, ...parseTrustBundle(trustBundle).roots])
    const isListed = ({ pem }: Certificate): boolean => trustBundle.includes(pem)
    if (ownRoots.length === 0) return unchangedRoots
    // The list may be from before a rotation, and must not take away a root that the machine has confirmed.
    if (!ownRoots.some(isListed)) {
      const keptRoots = trustedRoots.filter((trustedRoot) => isListed(trustedRoot) || ownRoots.includes(trustedRoot))
      return { trustBundle: formatCertificateChain(keptRoots), nextRoot: null }
    }
  }
  // Without a cross-signed copy, the new root itself is checked. It passes only if the current root has signed it.
  if (newRoot !== undefined) await machine.checkCopy(root, newRoot, crossSigned ?? newRoot)
  return listedRoots
}
