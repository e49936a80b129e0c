// Signs the certificate of a service. The registry records no services, so their certificates last at most an hour, and
// an old service root stays for that hour.

import { limit, type Now, numberRule, type Rules, readField, readOptions } from '@leastwise/base'
import { type Csr, toCsr } from '../certificate/csr.ts'
import { NODE_ID } from '../certificate/option-rules.ts'
import type { X509Input } from '../certificate/pem-file.ts'
import { IdentityError } from '../errors.ts'
import { openAuthority } from '../issuing/authority.ts'
import { type IssueOptions, readIssueOptions } from '../issuing/issue-node.ts'
import { signServiceCertificate } from '../services/service-certificate.ts'
import { checkServiceName, SERVICE_NAME } from '../services/service-name.ts'
import { checkCluster, readInstant } from './cluster-checks.ts'
import { type RootKeys, readKeys, withKey } from './cluster-keys.ts'
import {
  type Cluster,
  type ClusterRoot,
  currentRootOf,
  hasLeakedRoot,
  isExposedAt,
  issuingRootOf,
  lastExpiryOf,
  nodeIn,
  type StoredNode,
  soundRootsOf,
} from './cluster-state.ts'
import { unknownNode } from './node-rules.ts'

/** The service that a node may run. Its zone is that of the node. */
export interface ServiceCertificateGrant {
  readonly service: string
  readonly nodeId: string
  /** From 10 seconds to an hour, which is the default. The certificate expires with that of the node at the latest. */
  readonly lifetimeMs?: number
}

// Limit: lifetime of a certificate of `issueServiceCertificate`. Allowed: 10 seconds to `MAX_SERVICE_LIFETIME_MS`.
// Beyond it: `TypeError`.
const MAX_SERVICE_LIFETIME_MS = 3_600_000

const SERVICE_GRANT: Rules<ServiceCertificateGrant> = {
  service: SERVICE_NAME,
  nodeId: NODE_ID,
  lifetimeMs: limit(numberRule('from 10000 to 3600000', (ms) => ms >= 10_000 && ms <= MAX_SERVICE_LIFETIME_MS)),
}

/** Returns the record of a node that may run services. */
function memberOf(cluster: Cluster, nodeId: string, now: number): StoredNode {
  const node = nodeIn(cluster, nodeId)
  if (node === null) throw unknownNode()
  if (lastExpiryOf(node) <= now)
    throw new IdentityError('PEER_EXPIRED', 'the certificate of this node has expired; let it join again')
  // Whoever has stolen the root's key from a server has the key of that server too.
  if (node.role === 'manager' && isExposedAt(cluster, now) && hasLeakedRoot(cluster, node))
    throw new IdentityError(
      'PEER_WRONG_ROLE',
      'a manager with a certificate from a compromised root cannot run a service; give it a new id, and evict this one',
    )
  return node
}

/**
 * Returns the roots under which a service may have a valid certificate, the oldest first. A service root has the key of
 * its root, so it ends together with a leaked one.
 */
function rootsOfServices(cluster: Cluster, now: number): readonly ClusterRoot[] {
  const soundRoots = soundRootsOf(cluster)
  const rootsInUse = soundRoots.filter((_root, position) => {
    const replacedAt = soundRoots[position + 1]?.addedAt ?? Infinity
    return now <= replacedAt + MAX_SERVICE_LIFETIME_MS
  })
  const currentRoot = currentRootOf(cluster)
  return cluster.history.filter((root) => root === currentRoot || rootsInUse.includes(root))
}

/**
 * Signs the certificate that `secrets.grant({ service })` gives. Decide `confirm` for the caller first, and check that
 * the node has a task of that service.
 *
 * @returns The chain and the service roots in PEM. For `openService`, write the key and `chain` to `service.pem`,
 *   `serviceRoots` to `service-ca.pem`, and the node's `trust.evictions` as JSON to `service-evictions`.
 * @throws {@link IdentityError} `CLUSTER_MISSING`, `AUTHORITY_KEY_MISMATCH`, `CSR_SIGNATURE_INVALID`, `NODE_EVICTED`,
 *   `NODE_UNKNOWN`, `PEER_EXPIRED` for an expired node, `PEER_WRONG_ROLE` for a manager from before a leak.
 *
 * @example
 * ```ts
 * import * as id from 'leastwise/identity'
 * import { createNodeKey, systemPorts as ports } from 'leastwise/identity/node'
 *
 * const { initial, decide, evolve } = id.clusterRegistry
 * const keys = [createNodeKey()]
 * const clusterId = 'vfgkpn7tce3c9wfgy2q6c6l99'
 * const founding = await id.issueRoot(initial, keys, { ...ports, clusterId })
 * let cluster = decide(initial, founding).reduce(evolve, initial)
 *
 * const nodeId = 'zzgzrbtkkntr2qw5vkdr57omt'
 * const csr = await id.createCsr(createNodeKey())
 * const join = await id.issueNodeCertificate(cluster, keys, csr, { nodeId, role: 'worker' }, ports)
 * cluster = decide(cluster, join).reduce(evolve, cluster)
 *
 * const serviceCsr = await id.createCsr(createNodeKey())
 * const grant = { service: 'web', nodeId }
 * const { chain, serviceRoots } = await id.issueServiceCertificate(cluster, keys, serviceCsr, grant, ports)
 * assert.deepEqual(id.parseCertificateChain(chain)[0]?.dnsNames, ['web'])
 * assert.notEqual(serviceRoots, cluster.trustBundle)
 * ```
 */
export async function issueServiceCertificate(
  cluster: Cluster,
  keys: RootKeys,
  csr: Csr | X509Input,
  grant: ServiceCertificateGrant,
  options: Omit<IssueOptions, 'now'> & { readonly now: Now },
): Promise<{ readonly chain: string; readonly serviceRoots: string }> {
  const call = 'issueServiceCertificate'
  checkCluster(call, cluster)
  const signers = readKeys(call, keys)
  const ports = readIssueOptions(call, options)
  const now = readInstant(call, ports)
  const { service, nodeId, lifetimeMs: wantedMs = MAX_SERVICE_LIFETIME_MS } = readOptions(call, grant, SERVICE_GRANT)
  checkServiceName(call, service)
  const request = toCsr(csr)

  const { serviceRoot } = issuingRootOf(cluster)
  const node = memberOf(cluster, nodeId, now)
  const lifetimeMs = Math.min(wantedMs, lastExpiryOf(node) - now)
  const content = { clusterId: cluster.trust.clusterId, service, zone: readField(node, 'zone'), nodeId, lifetimeMs }
  const authority = await openAuthority(withKey(signers, serviceRoot), ports)
  const leaf = await signServiceCertificate(authority, request, content, ports)

  const roots = rootsOfServices(cluster, now)
  // Each copy leads to the root before its own. A chain has room for two.
  const copies = roots.slice(1).map(({ serviceCrossSigned }) => serviceCrossSigned)
  const chain = [leaf.pem, ...copies.toReversed().slice(0, 2)]
  return { chain: chain.join(''), serviceRoots: roots.map((root) => root.serviceRoot).join('') }
}
