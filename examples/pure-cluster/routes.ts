// What a server answers. Each request reads the state, so an eviction counts on all servers from the next request on.
import type { IncomingMessage } from 'node:http'
import { TLSSocket } from 'node:tls'
import {
  type Csr,
  clusterNodes,
  issueEvictionList,
  issueServiceCertificate,
  parseCsr,
  verifyCsr,
} from 'leastwise/identity'
import { peerOf, systemPorts as ports } from 'leastwise/identity/node'
import { assignmentsOf, completeSet, encodeAssignmentSet } from 'leastwise/secrets'
import { redeemJoinToken, tokenRegistry } from 'leastwise/tokens'
import { certify, confirm, type Fields, keysOf, type Shared } from './authority.js'
import { readBody } from './io.js'
import type { State } from './state.js'

export const WORKER_LIFETIME_MS = 30 * 24 * 3_600_000

async function join(shared: Shared, token: string, csr: Csr): Promise<string> {
  const redeem = ({ registry, cluster }: Readonly<State<Fields>>) =>
    redeemJoinToken(registry, token, { ...ports, trustBundle: cluster.trustBundle, csr })

  await verifyCsr(csr) // This comes first, so that a forged CSR does not use up the token.
  redeem(await shared.read()) // Wrong tokens stop here, so that they do not delay other commits.
  const node = await shared.commit((state) => {
    const { events, ...joined } = redeem(state)
    state.registry = events.reduce(tokenRegistry.evolve, state.registry)
    return joined
  })
  // A repeated join gets the same id and chain, unless the node is evicted.
  const certificateChain = await certify(shared, csr, { ...node, lifetimeMs: WORKER_LIFETIME_MS })
  return JSON.stringify({ nodeId: node.nodeId, certificateChain })
}

async function poll(state: Readonly<State<Fields>>, nodeId: string): Promise<string> {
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
async function certifyService(state: Readonly<State<Fields>>, nodeId: string, taskId: string, csr: string) {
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
  const state = await shared.read()
  const { cluster } = state
  if (url === '/root') return cluster.trustBundle

  const peer = socket instanceof TLSSocket ? peerOf(socket, { ...ports, ...cluster.trust }) : null
  if (peer?.role !== 'worker') throw new Error('the caller is no worker')
  // A renewal checks the whole peer by itself. It also records a node again that a restore has lost.
  if (url === '/renew') return await certify(shared, String(csr), { ...peer, lifetimeMs: WORKER_LIFETIME_MS })

  // Only this call recognizes a certificate that the thief of a root has signed.
  await confirm(shared, cluster, peer, String(receipt))
  if (url === '/poll') return await poll(await shared.read(), peer.nodeId)
  if (url === '/service') return await certifyService(state, peer.nodeId, String(taskId), String(csr))
  if (url === '/secrets') return encodeAssignmentSet(completeSet(assignmentsOf(state.catalogue, peer.nodeId)))
  throw new Error('there is no such route')
}
