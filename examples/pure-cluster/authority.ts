// The cluster's roots, nodes and evictions. A signature takes time, so it is made outside of `commit`. It gives a
// command, which `clusterRegistry` then decides on the newest state.
import {
  type Cluster,
  type ClusterCommand,
  type Csr,
  clusterNodes,
  clusterRegistry,
  IdentityError,
  issueNodeCertificate,
  issueRoot,
  type NodeCertificateGrant,
  type PeerIdentity,
} from 'leastwise/identity'
import { createNodeKey, exportPrivateKey, openSigner, systemPorts as ports } from 'leastwise/identity/node'
import { createId } from 'leastwise/tokens'
import type { SharedState, State } from './state.js'

export interface Fields {
  cluster: Cluster
  rootKey: string
  /** The key that a rotation replaces. */
  formerRootKey?: string
  /** The tasks that may get the certificate of a service. */
  services: { readonly taskId: string; readonly nodeId: string; readonly service: string }[]
  /** Only a row that `upgrade.ts` has not converted yet has these two. */
  root?: string
  clusterId?: string
}

export type Shared = SharedState<Fields>

export const hasCode = (error: unknown, code: string): boolean => error instanceof IdentityError && error.code === code

export const applyCommand = (cluster: Cluster, command: ClusterCommand): Cluster =>
  clusterRegistry.decide(cluster, command).reduce(clusterRegistry.evolve, cluster)

export function runOnCluster(state: State<Fields>, command: ClusterCommand): void {
  state.cluster = applyCommand(state.cluster, command)
  if (!state.cluster.isRotating) delete state.formerRootKey
}

export const keysOf = ({ rootKey, formerRootKey }: Readonly<Fields>) =>
  [formerRootKey, rootKey].filter((pem) => pem !== undefined).map((pem) => openSigner(pem))

export async function createCluster(): Promise<Fields> {
  const key = createNodeKey()
  const { initial } = clusterRegistry
  const command = await issueRoot(initial, [key], { ...ports, clusterId: createId(ports.random) })
  return { cluster: applyCommand(initial, command), rootKey: exportPrivateKey(key, 'pem'), services: [] }
}

/** Returns the chain only after its commit. A rotation would not wait for a node that the registry lacks. */
export async function certify(shared: Shared, csr: Csr | string, grant: NodeCertificateGrant): Promise<string> {
  const signedOn = await shared.read()
  const command = await issueNodeCertificate(signedOn.cluster, keysOf(signedOn), csr, grant, ports)
  try {
    await shared.commit((state) => runOnCluster(state, command))
    return command.chain
  } catch (error) {
    // A rotation has begun or ended meanwhile.
    if (hasCode(error, 'CSR_SUPERSEDED')) return await certify(shared, csr, grant)
    throw error
  }
}

/** Throws for a certificate that the cluster has not issued. It writes only if the peer has just got a new root. */
export async function confirm(shared: Shared, cluster: Cluster, peer: PeerIdentity, receipt: string): Promise<void> {
  const command: ClusterCommand = { type: 'confirm', peer, receipt }
  const events = clusterRegistry.decide(cluster, command)
  if (events.length > 0) await shared.commit((state) => runOnCluster(state, command))
}

/** One write stores the new root and its key, so no server can have the root without the key. */
export async function rotateRoot(shared: Shared, { exposed = false } = {}): Promise<void> {
  const signedOn = await shared.read()
  const key = createNodeKey()
  const command = await issueRoot(signedOn.cluster, [...keysOf(signedOn), key], { ...ports, exposed })
  await shared.commit((state) => {
    runOnCluster(state, command)
    state.formerRootKey = signedOn.rootKey
    state.rootKey = exportPrivateKey(key, 'pem')
  })
}

export async function finishRotationIfReady(shared: Shared): Promise<void> {
  const { cluster } = await shared.read()
  if (!cluster.isRotating || clusterNodes(cluster, ports).some((node) => node.delaysRotation)) return
  try {
    await shared.commit((state) => runOnCluster(state, { type: 'finish-rotation', now: Date.now() }))
  } catch (error) {
    if (!hasCode(error, 'ROTATION_INCOMPLETE')) throw error
  }
}
