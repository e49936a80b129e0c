import type { OperatorIdentityAnswer, OperatorRights } from '@leastwise/contract'
import { type Certificate, parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import type { Csr } from '@leastwise/identity/certificate/csr.ts'
import { type NodeId, parseClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { issueOperatorCertificate } from '@leastwise/membership/operator/issue-operator.ts'
import { operatorWithId } from '@leastwise/membership/operator/operators.ts'
import { trustBundleOf } from '@leastwise/membership/rotation/bundles.ts'
import { formatEvictionsPemBlock } from '@leastwise/operator'
import { certificateFingerprint } from '../../ca/issuing/fingerprint.ts'
import { openCurrentIssuer, systemCrypto } from '../../ca/root/local-issuer.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'
import { recordedFingerprintOf, rightsOf } from '../../state/parts/identity/rights.ts'
import type { SharedContext } from '../operation-context.ts'

export async function signOperatorRequest(
  { store, rootSigner, now: readClock }: Pick<SharedContext, 'now' | 'rootSigner' | 'store'>,
  csr: Csr,
  terms: { readonly operatorId: NodeId; readonly lifetimeMs: number; readonly maxLifetimeMs?: number },
): Promise<Certificate> {
  const [founded, now] = [requireFoundedAuthority(store.state()), readClock()]
  const grant = { ...terms, clusterId: parseClusterId(founded.clusterId) }
  const [{ certificate, privateKey }] = founded.roots
  if (privateKey === null && rootSigner?.ca) {
    // This signal never aborts, because each request to a CA server has its own timeout.
    const { signal } = new AbortController()
    return await rootSigner.ca(parseCertificate(certificate)).issueOperator(csr, grant, { now, signal })
  }
  const authority = await openCurrentIssuer(founded, rootSigner, '; use the socket of the manager on its own machine')
  return await issueOperatorCertificate(authority, csr, grant, { now, ...systemCrypto })
}

/** Returns the commands that admit an operator if it is new, and record its certificate. */
export function buildIssueCommands(
  { operatorId, name, rights }: { readonly operatorId: NodeId; readonly name: string; readonly rights: OperatorRights },
  certificate: Certificate,
  now: number,
): readonly ClusterCommand[] {
  const { serial, notAfter } = certificate
  const fingerprint = recordedFingerprintOf(rights, certificateFingerprint(certificate))
  return [
    { part: 'operators', command: { type: 'prune', now } },
    { part: 'operators', command: { type: 'admit', operatorId, name, now } },
    { part: 'operators', command: { type: 'record-certificate', operatorId, serial, notAfter, fingerprint } },
  ]
}

export function toIdentityAnswer(
  state: ClusterState,
  id: string,
  { notAfter, pem }: Certificate,
): OperatorIdentityAnswer {
  const founded = requireFoundedAuthority(state)
  return {
    id,
    name: operatorWithId(state.operators, id)?.name ?? '',
    ...rightsOf(state.rights, id),
    notAfter,
    certificate: pem,
    trustBundle: trustBundleOf(founded),
    evictions: formatEvictionsPemBlock(state.evictions, parseClusterId(founded.clusterId)),
  }
}
