// The cluster's roots and nodes. A function that changes its `state` runs inside `commit`. So it signs on the newest
// state, and its result leaves the server only after the write.
import {
  type Cluster,
  type ClusterCommand,
  type Csr,
  clusterRegistry,
  IdentityError,
  issueNodeCertificate,
  issueRoot,
  type NodeCertificateGrant,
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
export type ClusterState = State<Fields>

export function runOnCluster(state: Fields, command: ClusterCommand): void {
  state.cluster = clusterRegistry.decide(state.cluster, command).reduce(clusterRegistry.evolve, state.cluster)
  if (!state.cluster.isRotating) delete state.formerRootKey
}

export const keysOf = ({ rootKey, formerRootKey }: Readonly<Fields>) =>
  [formerRootKey, rootKey].filter((pem) => pem !== undefined).map((pem) => openSigner(pem))

export async function createCluster(): Promise<Fields> {
  const key = createNodeKey()
  const fields = { cluster: clusterRegistry.initial, rootKey: exportPrivateKey(key, 'pem'), services: [] }
  runOnCluster(fields, await issueRoot(fields.cluster, [key], { ...ports, clusterId: createId(ports.random) }))
  return fields
}

export async function certify(state: Fields, csr: Csr | string, grant: NodeCertificateGrant): Promise<string> {
  const command = await issueNodeCertificate(state.cluster, keysOf(state), csr, grant, ports)
  runOnCluster(state, command)
  return command.chain
}

/** One write stores the new root and its key, so no server can have the root without the key. */
export async function rotateRoot(state: Fields, { exposed = false } = {}): Promise<void> {
  const key = createNodeKey()
  runOnCluster(state, await issueRoot(state.cluster, [...keysOf(state), key], { ...ports, exposed }))
  state.formerRootKey = state.rootKey
  state.rootKey = exportPrivateKey(key, 'pem')
}

export function finishRotationIfReady(state: Fields): void {
  try {
    runOnCluster(state, { type: 'finish-rotation', now: Date.now() })
  } catch (error) {
    const isEarly = error instanceof IdentityError && error.code === 'ROTATION_INCOMPLETE'
    if (!isEarly) throw error
  }
}
