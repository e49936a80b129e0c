// Reads the node records that earlier releases have stored.

import type { Certificate } from '@leastwise/identity/certificate/certificate.ts'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import type { AcceptedCertificate, NodeRecord } from './node-record.ts'

/**
 * Returns the accepted certificates of a node record, which an earlier release may have written without `accepted`. In
 * that case, all listed certificates of the node's current role are accepted.
 */
export function acceptedIn(node: NodeRecord): readonly AcceptedCertificate[] {
  const { accepted = [], serial, notAfter, roleEpoch, certificates } = node
  if (serial === null || notAfter === null || accepted.some((certificate) => certificate.serial === serial))
    return accepted
  // A change of role has emptied the list, so the last certificate is of the former role.
  if (certificates.length === 0) return [...accepted, { serial, notAfter, roleEpoch: roleEpoch - 1 }]
  const acceptedSerials = new Set(accepted.map((certificate) => certificate.serial))
  return [
    ...accepted,
    ...certificates
      .filter((certificate) => !acceptedSerials.has(certificate.serial))
      .map((certificate) => ({ ...certificate, roleEpoch })),
  ]
}

/** Completes a node record from a snapshot. Snapshots of earlier releases list only the node's last certificate. */
export function completeStoredNode(
  node: Omit<NodeRecord, 'certificates'> & Partial<Pick<NodeRecord, 'certificates'>>,
): NodeRecord {
  const { serial, notAfter } = node
  const certificates = node.certificates ?? (serial === null ? [] : [{ serial, notAfter: notAfter ?? 0 }])
  const accepted = acceptedIn({ ...node, certificates })
  return { ...node, certificates, ...(accepted.length === 0 ? {} : { accepted }) }
}

/** Returns the node's last certificate. A CA of release 0.4 has stored an empty text. */
export function recordedCertificateOf(node: NodeRecord): Certificate | undefined {
  const chain = node.certificate ?? ''
  return chain === '' ? undefined : parseCertificateChain(chain)[0]
}
