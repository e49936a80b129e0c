import { DEFAULT_ROTATION_POLICY, type FoundedAuthority, nodeOf } from '@leastwise/identity'
import type { LogEngine } from '../../ports/engine.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { requireFoundedAuthority } from '../../state/founded-cluster.ts'

/**
 * Whether the log holds the private key of the root that will stay in use. During a rotation this is the next root.
 * Otherwise it is the current root.
 */
const isRootKeyStoredInLog = ({ roots: [inForce], rotation }: FoundedAuthority): boolean =>
  (rotation?.target?.root ?? inForce).privateKey !== null

/**
 * Whether the state of the root rotation allows connections under the old root to finish their requests. Returns false
 * while the replacement of a root with an exposed key is planned or in progress.
 */
export const allowsConnectionDraining = ({ rotation }: FoundedAuthority): boolean =>
  rotation === null ||
  (rotation.policy.isExposed !== true && (rotation.policy.drains === true || rotation.phase === 'finishing'))

/** Whether connections under a former root may finish their open requests. Otherwise they are closed at once. */
export const shouldDrainOldRootConnections = (authority: FoundedAuthority): boolean =>
  authority.bridges[0]?.drains === true && allowsConnectionDraining(authority)

/**
 * Returns the commands that plan a root rotation. The rotation is needed when a manager that could read the root key in
 * the log is removed or demoted. The commands only record the plan in the log. The new root key is created after the
 * removed manager has lost its read access.
 *
 * The commands also drop the keys that sign the identities of tasks. New keys for tasks are also created only after
 * that manager has lost its read access.
 *
 * Commit these commands together with the commands that remove or demote the manager.
 */
export function planRootRotationForRemovedManager(
  state: ClusterState,
  nodeId: string,
  { kind }: Pick<LogEngine, 'kind'>,
  now: number,
): readonly ClusterCommand[] {
  const authority = requireFoundedAuthority(state)
  // Only etcd needs a rotation. A log in a data directory or in PostgreSQL was never readable by another manager.
  if (kind !== 'etcd' || nodeOf(state.membership, nodeId)?.role !== 'manager') return []
  const withdrawal = { part: 'taskKeys', command: { type: 'withdraw' } } as const
  if (!isRootKeyStoredInLog(authority)) return [withdrawal]
  const policy = { ...(authority.rotation?.policy ?? DEFAULT_ROTATION_POLICY), isExposed: true, drains: false } as const
  return [{ part: 'authority', command: { type: 'plan-rotation', policy, now } }, withdrawal]
}
