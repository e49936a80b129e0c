// A server is a node too, with the role `manager`. Its key is only in memory, so each start gives it a new id.
import {
  clusterNodes,
  createCsr,
  IdentityError,
  issueEvictionList,
  type PeerIdentity,
  verifyEvictionList,
  verifyPeer,
} from 'leastwise/identity'
import { createNodeKey, systemPorts as ports, serverContextOptions } from 'leastwise/identity/node'
import { createId } from 'leastwise/tokens'
import { certify, confirm, keysOf, runOnCluster, type Shared } from './authority.js'
import { renewalTimeOf } from './io.js'

/** A rotation waits this long for a server that has stopped. */
const LIFETIME_MS = 24 * 3_600_000

export type ServerIdentity = Awaited<ReturnType<typeof certifyServer>>

/** Without a verified `peer`, the server gets a new id. */
export async function certifyServer(shared: Shared, peer?: PeerIdentity) {
  const { roots } = (await shared.read()).cluster.trust
  const privateKey = createNodeKey()
  const node = peer ?? { nodeId: createId(ports.random) }
  const chain = await certify(shared, await createCsr(privateKey), {
    ...node,
    role: 'manager',
    lifetimeMs: LIFETIME_MS,
  })
  const tls = serverContextOptions({ privateKey, certificateChain: chain, trustBundle: roots })
  return { nodeId: node.nodeId, chain, roots, tls, renewAt: renewalTimeOf(chain) }
}

/** Returns the same identity if no renewal is due. */
export async function renewServerIfDue(shared: Shared, identity: ServerIdentity): Promise<ServerIdentity> {
  const { cluster } = await shared.read()
  const { nodeId } = identity
  const isRecorded = clusterNodes(cluster, { ...ports, nodeId }).length > 0
  if (isRecorded && identity.roots === cluster.trust.roots && Date.now() < identity.renewAt) return identity
  try {
    return await certifyServer(shared, await verifyPeer(identity.chain, { ...ports, ...cluster.trust }))
  } catch (error) {
    if (!(error instanceof IdentityError)) throw error
    // After a leak, the thief may have this server's key too. An expired or evicted server also needs a new id.
    await shared.commit((state) => runOnCluster(state, { type: 'evict', nodeId, now: Date.now(), mayBeUnknown: true }))
    return await certifyServer(shared)
  }
}

/** A rotation waits for the receipt of each server, as for that of a worker. */
export async function confirmServer(shared: Shared, { nodeId, chain }: ServerIdentity): Promise<void> {
  const state = await shared.read()
  const { cluster } = state
  const [node] = clusterNodes(cluster, { ...ports, nodeId })
  if (node?.delaysRotation !== true) return
  const list = await issueEvictionList(cluster, keysOf(state), ports)
  const { clusterId, roots } = cluster.trust
  // The receipt of a first list confirms nothing.
  const firstTrust = await verifyEvictionList(list, { ...ports, clusterId, roots })
  const { receipt } = await verifyEvictionList(list, { ...ports, ...firstTrust })
  await confirm(shared, cluster, await verifyPeer(chain, { ...ports, ...cluster.trust }), receipt)
}
