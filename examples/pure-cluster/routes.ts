// What a server answers. Each request reads the state, so an eviction counts on all servers from the next request on.
import type { IncomingMessage } from 'node:http'
import { TLSSocket } from 'node:tls'
import {
  type ClusterCommand,
  type Csr,
  clusterNodes,
  clusterRegistry,
  issueEvictionList,
  issueServiceCertificate,
  parseCsr,
  verifyCsr,
} from 'leastwise/identity'
import { peerOf, systemPorts as ports } from 'leastwise/identity/node'
import { assignmentsOf, completeSet, encodeAssignmentSet } from 'leastwise/secrets'
import { redeemJoinToken, tokenRegistry } from 'leastwise/tokens'
import { type ClusterState, certify, keysOf, runOnCluster, type Shared } from './authority.js'
import { readBody } from './io.js'

export const WORKER_LIFETIME_MS = 30 * 24 * 3_600_000

async function join(shared: Shared, token: string, csr: Csr): Promise<string> {
  const redeem = ({ registry, cluster }: Readonly<ClusterState>) =>
    redeemJoinToken(registry, token, { ...ports, trustBundle: cluster.trustBundle, csr })

  await verifyCsr(csr) // This comes first, so that a forged CSR does not use up the token.
  redeem(await shared.read()) // Wrong tokens stop here, so that they do not delay other commits.
  return await shared.commit(async (state) => {
    const { events, ...node } = redeem(state)
    state.registry = events.reduce(tokenRegistry.evolve, state.registry)
    // A repeated join gets the same id and chain, unless the node is evicted.
    const certificateChain = await certify(state, csr, { ...node, lifetimeMs: WORKER_LIFETIME_MS })
    return JSON.stringify({ nodeId: node.nodeId, certificateChain })
  })
}

async function poll(state: Readonly<ClusterState>, nodeId: string): Promise<string> {
  const { cluster, services } = state
  const [node] = clusterNodes(cluster, { ...ports, nodeId })
  return JSON.stringify({
    clusterId: cluster.trust.clusterId,
    list: await issueEvictionList(cluster, keysOf(state), ports),
    mustRenew: node?.delaysRotation,
    services: services.filter((grant) => grant.nodeId === nodeId),
  })
}

/** The SDK signs each name that it is given. So the name comes from the grant, and never from the request. */
async function certifyService(state: Readonly<ClusterState>, nodeId: string, taskId: string, csr: string) {
  const grant = state.services.find((each) => each.taskId === taskId && each.nodeId === nodeId)
  if (grant === undefined) throw new Error('the node has no such task with a service')
  const { service } = grant
  return JSON.stringify(await issueServiceCertificate(state.cluster, keysOf(state), csr, { service, nodeId }, ports))
}

export async function answer(shared: Shared, request: IncomingMessage): Promise<string | Uint8Array> {
  const { url, socket } = request
  // A worker has no receipt before its first poll.
  const { token, csr, taskId, receipt = 'none' } = JSON.parse(await readBody(request, 16 * 1024))
  if (url === '/join') return await join(shared, String(token), parseCsr(String(csr)))
  let state = await shared.read()
  if (url === '/root') return state.cluster.trustBundle

  const peer = socket instanceof TLSSocket ? peerOf(socket, { ...ports, ...state.cluster.trust }) : null
  if (peer?.role !== 'worker') throw new Error('the caller is no worker')
  // A renewal checks the whole peer by itself. It also records a node again that a restore has lost.
  const renewal = { ...peer, lifetimeMs: WORKER_LIFETIME_MS }
  if (url === '/renew') return await shared.commit((draft) => certify(draft, String(csr), renewal))

  // Only `confirm` recognizes a certificate that the thief of a root has signed. It has events once in a rotation.
  const confirm: ClusterCommand = { type: 'confirm', peer, receipt: String(receipt) }
  if (clusterRegistry.decide(state.cluster, confirm).length > 0) {
    await shared.commit((draft) => runOnCluster(draft, confirm))
    state = await shared.read()
  }
  if (url === '/poll') return await poll(state, peer.nodeId)
  if (url === '/service') return await certifyService(state, peer.nodeId, String(taskId), String(csr))
  if (url === '/secrets') return encodeAssignmentSet(completeSet(assignmentsOf(state.catalogue, peer.nodeId)))
  throw new Error('there is no such route')
}
