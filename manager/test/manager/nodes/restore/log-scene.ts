import { parseZone, type Role } from 'leastwise/identity'
import { systemDigest } from 'leastwise/identity/node'
import { hashPublicKey } from '../../../../../packages/tokens/src/token-hash.ts'
import { type TestNode, testCluster } from '../../../../../test/support/test-authority.ts'
import { decideCluster, emptyCluster, evolveCluster } from '../../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../../../../packages/manager/src/state/cluster-state.ts'

export const DAY_MS = 86_400_000
/** A whole second, as the times of an eviction list are. */
export const NOW = Date.UTC(2026, 11, 1)

export const apply = (state: ClusterState, ...commands: readonly ClusterCommand[]): ClusterState =>
  decideCluster(state, commands).reduce(evolveCluster, state)

export const evictCertificate = (serial: string): ClusterCommand => ({
  part: 'evictions',
  command: {
    type: 'add',
    evictions: [
      { kind: 'certificate', serial, issuerKeyId: null, reason: 'key-compromise', at: NOW, until: NOW + DAY_MS },
    ],
  },
})

/** An entry that only the eviction list has, as for a removed operator. */
export const evictInList = ({ nodeId }: Pick<TestNode, 'nodeId'>): ClusterCommand => ({
  part: 'evictions',
  command: {
    type: 'add',
    evictions: [{ kind: 'node', nodeId, reason: 'key-compromise', at: NOW, until: NOW + DAY_MS }],
  },
})

export const evictMember = ({ nodeId }: Pick<TestNode, 'nodeId'>): ClusterCommand => ({
  part: 'membership',
  command: { type: 'evict', nodeId, reason: 'stolen', now: NOW, until: NOW + DAY_MS, mayBeUnknown: true },
})

/** The log of a cluster that was founded an hour ago, with a manager and two workers. */
export async function createLogScene(lifetimeMs = 30 * DAY_MS) {
  const ca = await testCluster({ now: NOW - 3_600_000 })
  const { clusterId, root, rootKey, now } = ca
  const issue = async (role: Role) => await ca.issue({ role, lifetimeMs })
  const [manager, worker, other] = [await issue('manager'), await issue('worker'), await issue('worker')]
  const admit = ({ nodeId, role, csr, certificate, certificateChain }: TestNode): readonly ClusterCommand[] => {
    const [key, { serial, notAfter }] = [{ nodeId, csr: csr.pem }, certificate]
    const publicKeyHash = hashPublicKey(csr.publicKey, systemDigest)
    const place = nodeId === other.nodeId ? { zone: parseZone('api') } : {}
    return [
      { part: 'membership', command: { type: 'admit', ...key, ...place, role, publicKeyHash, now } },
      {
        part: 'membership',
        command: { type: 'record-certificate', ...key, certificate: certificateChain, serial, notAfter },
      },
    ]
  }
  const found: ClusterCommand = {
    part: 'authority',
    command: { type: 'found', clusterId, certificate: root.pem, privateKey: rootKey, lifetimeMs, now },
  }
  const commands = [found, ...[manager, worker, other].flatMap(admit)]
  return { ca, clusterId, manager, worker, other, commands, state: apply(emptyCluster, ...commands) }
}
