// A cluster in variables, for the tests of evictions, rotations and services. Direct calls stand for your network.
import {
  clusterNodes,
  clusterRegistry,
  issueEvictionList,
  issueNodeCertificate,
  issueRoot,
  verifyEvictionList,
  verifyPeer,
} from 'leastwise/identity'
import { createNodeKey } from 'leastwise/identity/node'
import { createId } from 'leastwise/tokens'
import { clusterId, csrForNewKey, ports } from './fixtures.mjs'

/** A certificate is public, so a real host takes `chain` only from a TLS handshake. */
export const verify = (chain, trust) => verifyPeer(chain, { ...ports, ...trust })

export async function createServer() {
  const server = { cluster: clusterRegistry.initial, keys: [], run, addRoot, certify, list }

  // A variable serves only a test. With a database, use `commit` of `../pure-cluster/state.ts`.
  function run(command) {
    const events = clusterRegistry.decide(server.cluster, command)
    server.cluster = events.reduce(clusterRegistry.evolve, server.cluster)
  }

  /** The first root founds the cluster, and each later one starts a rotation. */
  async function addRoot(options = {}) {
    server.keys.push(createNodeKey())
    run(await issueRoot(server.cluster, server.keys, { ...ports, ...options }))
  }

  async function certify(csr, grant) {
    const command = await issueNodeCertificate(server.cluster, server.keys, csr, grant, ports)
    run(command) // Send the chain only after this.
    return command.chain
  }

  async function list() {
    return await issueEvictionList(server.cluster, server.keys, ports)
  }

  await addRoot({ clusterId })
  return server
}

/** `join.test.mjs` shows how a token gives the id, the role and the zone. */
export async function join(server, grant = {}) {
  const nodeId = createId(ports.random)
  const chain = await server.certify(await csrForNewKey(), { nodeId, role: 'worker', ...grant })
  const roots = server.cluster.trustBundle
  const trust = await verifyEvictionList(await server.list(), { ...ports, clusterId, roots })
  return { nodeId, chain, trust }
}

export async function poll(server, node) {
  // On the server
  const peer = await verify(node.chain, server.cluster.trust)
  server.run({ type: 'confirm', peer, receipt: node.trust.receipt })
  const list = await server.list()
  const [{ delaysRotation }] = clusterNodes(server.cluster, { ...ports, nodeId: peer.nodeId })

  // On the node, which stores its trust before it polls again
  node.trust = await verifyEvictionList(list, { ...ports, ...node.trust })
  if (delaysRotation) node.chain = await server.certify(await csrForNewKey(), peer)
}
