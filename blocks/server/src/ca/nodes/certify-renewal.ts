// Issues the next certificate of a node. The caller has decided that the node may renew: `renew-verified-peer.ts` for a node with
// a valid certificate, and `renew-returning-worker.ts` for a worker that returns without one. Each passes the check that must still
// hold when the certificate is stored.

import type { Csr } from '@leastwise/identity/certificate/csr.ts'
import type { CaGrant } from '../arguments/ca-types.ts'
import { isPeer } from '../arguments/grant.ts'
import type { RestoreWarning } from '../state/restore-warning.ts'
import type { Certifier, Conditions } from './certifier.ts'

/** Returns the node's chain in PEM. */
export type SignRenewal = (csr: Csr, grant: CaGrant, conditions: Conditions) => Promise<string>

export function createSignRenewal(certifier: Certifier, restoreWarning: RestoreWarning): SignRenewal {
  return async (csr, grant, conditions) => {
    const request = await certifier.verify(csr, grant)
    // If the node has shown a certificate, `grant` is the result of `peerOf`, and has its serial number. A CA without a
    // record of that certificate was probably restored from a backup. That causes a warning, and the renewal goes on.
    if (isPeer(grant)) await restoreWarning.notice(grant)
    const certificate = await certifier.signAndStore({ ...request, ...conditions })
    certifier.report(request, certificate)
    return certificate.chain
  }
}
