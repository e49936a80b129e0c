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
import { certify, type Fields, keysOf, runOnCluster } from './authority.js'
import { renewalTimeOf } from './io.js'

/** A rotation waits this long for a server that has stopped. */
const LIFETIME_MS = 24 * 3_600_000

export type ServerIdentity = Awaited<ReturnType<typeof certifyServer>>

/** Without a verified `peer`, the server gets a new id. */
export async function certifyServer(state: Fields, peer?: PeerIdentity) {
  const { roots } = state.cluster.trust
  const privateKey = createNodeKey()
  const node = peer ?? { nodeId: createId(ports.random) }
  const chain = await certify(state, await createCsr(privateKey), { ...node, role: 'manager', lifetimeMs: LIFETIME_MS })
  const tls = serverContextOptions({ privateKey, certificateChain: chain, trustBundle: roots })
  return { nodeId: node.nodeId, chain, roots, tls, renewAt: renewalTimeOf(chain) }
}

/** Renews or confirms, if that is due. Returns the identity that the server must use from now on. */
export async function followRoots(state: Fields, identity: ServerIdentity): Promise<ServerIdentity> {
  const [node] = clusterNodes(state.cluster, { ...ports, nodeId: identity.nodeId })
  const isDue = identity.roots !== state.cluster.trust.roots || Date.now() >= identity.renewAt
  if (node === undefined || isDue) return await renewServer(state, identity)
  if (node.delaysRotation) await confirmRoot(state, identity)
  return identity
}

async function renewServer(state: Fields, { nodeId, chain }: ServerIdentity): Promise<ServerIdentity> {
  try {
    return await certifyServer(state, await verifyPeer(chain, { ...ports, ...state.cluster.trust }))
  } catch (error) {
    if (!(error instanceof IdentityError)) throw error
    // After a leak, the thief may have this server's key too. An expired or evicted server also needs a new id.
    runOnCluster(state, { type: 'evict', nodeId, now: Date.now(), mayBeUnknown: true })
    return await certifyServer(state)
  }
}

/** A rotation waits for the receipt of each server, as for that of a worker. */
async function confirmRoot(state: Fields, { chain }: ServerIdentity): Promise<void> {
  const { trust } = state.cluster
  const list = await issueEvictionList(state.cluster, keysOf(state), ports)
  // The receipt of a first list confirms nothing.
  const firstTrust = await verifyEvictionList(list, { ...ports, clusterId: trust.clusterId, roots: trust.roots })
  const { receipt } = await verifyEvictionList(list, { ...ports, ...firstTrust })
  runOnCluster(state, { type: 'confirm', peer: await verifyPeer(chain, { ...ports, ...trust }), receipt })
}
