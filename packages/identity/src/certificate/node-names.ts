// The DNS names in a node's certificate. They repeat the role and the id of its subject, and are the only place of its
// zone. A zone is read only from names that match the subject exactly.

import { type NodeSubject, roleName } from './node-identity.ts'
import { isZone, type Zone } from './zone.ts'

/**
 * An additional DNS name in a manager's certificate. A node that has no certificate yet connects to the CA under this
 * name.
 */
export const CA_NAME = 'swarm-ca'

/**
 * Returns the suffix of a node's DNS name, `.CLUSTER` or `.ZONE.CLUSTER`. It lets name constraints restrict an issuer
 * to a cluster and a zone.
 */
export const nodeDomain = (clusterId: string, zone?: Zone): string =>
  zone === undefined ? `.${clusterId}` : `.${zone}.${clusterId}`

/**
 * Returns the DNS names of a node's certificate: the role, the node id followed by `domain`, and for a manager
 * `swarm-ca`.
 */
export const nodeNames = (subject: NodeSubject, domain: string): readonly string[] => [
  roleName(subject.role),
  subject.nodeId + domain,
  ...(subject.role === 'manager' ? [CA_NAME] : []),
]

/** The information in the DNS names of a node's certificate that its subject does not have. */
export interface NamedDomain {
  /**
   * Whether the node's DNS name ends with the cluster id, so that name constraints can restrict the cluster and the
   * zone.
   */
  readonly qualified: boolean
  readonly zone: Zone | null
}

/**
 * Reads the zone and the domain suffix from the DNS names of a node's certificate. Returns `null` unless the names are
 * exactly those of {@link nodeNames} for this subject.
 */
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
