// Only for a row of this example in Leastwise 0.18 or older, which has a root and its own list of members.
import { clusterRegistry, issueRoot } from 'leastwise/identity'
import { systemPorts as ports } from 'leastwise/identity/node'
import { type ClusterState, keysOf, runOnCluster } from './authority.js'
import { WORKER_LIFETIME_MS } from './routes.js'

/** The certificates stay valid, and the registry records each worker at its next renewal. */
export async function upgradeRow(state: ClusterState): Promise<void> {
  const { root, clusterId } = state
  if (root === undefined || clusterId === undefined) return
  const now = Date.now()
  const terms = { ...ports, clusterId, root, unrecordedUntil: now + WORKER_LIFETIME_MS }
  state.cluster = clusterRegistry.initial
  runOnCluster(state, await issueRoot(state.cluster, keysOf(state), terms))
  for (const [nodeId, member] of Object.entries(state.members))
    if (member === 'evicted') runOnCluster(state, { type: 'evict', nodeId, now, mayBeUnknown: true })
  state.members = {}
  state.services = []
  delete state.root
  delete state.clusterId
}
