import { type Cluster, createCsr } from 'leastwise/identity'
import { pure } from '../support/catalogue.ts'
import { clusterId, manager, newId, now, ports, rootKey, verifier, worker } from '../support/cluster.ts'
import { applyAll, nextKey, STATES } from '../support/pure-fixtures.ts'

const serviceCsr = await createCsr(manager.key)
const { nodeId } = worker.peer
const evictedId = newId()

pure(
  'the life of a pure cluster',
  async ({ identity, fails }) => {
    const registry = identity.clusterRegistry
    const keys = [rootKey, nextKey]
    let cluster: Cluster = registry.initial
    cluster = applyAll(registry, cluster, await identity.issueRoot(cluster, [rootKey], { ...ports, clusterId }))
    const first = { clusterId, roots: cluster.trustBundle, now, verifier }
    let trust = await identity.verifyEvictionList(await identity.issueEvictionList(cluster, keys, { now }), first)

    cluster = applyAll(registry, cluster, await identity.issueRoot(cluster, keys, ports))
    const grant = { nodeId, role: 'worker', zone: 'web' } as const
    const join = await identity.issueNodeCertificate(cluster, keys, worker.csr, grant, ports)
    cluster = applyAll(registry, cluster, join, { type: 'evict', nodeId: evictedId, now, mayBeUnknown: true })
    await fails(() => registry.decide(cluster, { type: 'finish-rotation', now }))
    const list = await identity.issueEvictionList(cluster, keys, { now })
    trust = await identity.verifyEvictionList(list, { ...trust, now, verifier })
    const peer = await identity.verifyPeer(join.chain, { ...ports, ...trust })
    const confirm = { type: 'confirm', peer, receipt: trust.receipt } as const
    cluster = applyAll(registry, cluster, confirm, { type: 'finish-rotation', now }, { type: 'prune', now })

    const service = { service: 'web', nodeId }
    const { chain, serviceRoots } = await identity.issueServiceCertificate(cluster, keys, serviceCsr, service, ports)
    await identity.issueCrl(cluster, keys, { now })
    return [
      await identity.verifyService(chain, { ...trust, now, verifier, serviceRoots, service: 'web', zone: 'web' }),
      identity.clusterNodes(cluster, { now, nodeId }),
    ]
  },
  { reused: { ...STATES } },
)
