// The DNS names in a node's certificate. They repeat the role and the id of its subject, and are the only place of its
// zone. A zone is read only from names that match the subject exactly.

import { type NodeSubject, roleName } from './node-identity.ts'
import { isZone, type Zone } from './zone.ts'

/** A node that has no certificate yet connects to a manager under this name. */
export const CA_NAME = 'swarm-ca'

/** The suffix of a node's DNS name. It lets name constraints restrict an issuer to a cluster and a zone. */
export const nodeDomain = (clusterId: string, zone?: Zone): string =>
  zone === undefined ? `.${clusterId}` : `.${zone}.${clusterId}`

export const nodeNames = (subject: NodeSubject, domain: string): readonly string[] => [
  roleName(subject.role),
  subject.nodeId + domain,
  ...(subject.role === 'manager' ? [CA_NAME] : []),
]

/** What the DNS names say beyond the subject. */
export interface NamedDomain {
  /** Whether the node's DNS name has a {@link nodeDomain}. */
  readonly qualified: boolean
  readonly zone: Zone | null
}

/** Returns `null` unless the names are exactly those of {@link nodeNames} for this subject. */
export function readNodeNames(names: readonly string[], subject: NodeSubject): NamedDomain | null {
  const [roleDnsName, nodeDnsName = '', caDnsName] = names
  const expectedCount = subject.role === 'manager' ? 3 : 2
  if (roleDnsName !== roleName(subject.role) || names.length !== expectedCount) return null
  if (subject.role === 'manager' && caDnsName !== CA_NAME) return null
  if (!nodeDnsName.startsWith(subject.nodeId)) return null
  const domain = nodeDnsName.slice(subject.nodeId.length)
  if (domain === '') return { qualified: false, zone: null }
  const clusterSuffix = `.${subject.clusterId}`
  if (!domain.endsWith(clusterSuffix)) return null
  const zonePart = domain.slice(0, -clusterSuffix.length)
  if (zonePart === '') return { qualified: true, zone: null }
  const zone = zonePart.slice(1)
  return zonePart.startsWith('.') && isZone(zone) ? { qualified: true, zone } : null
}
