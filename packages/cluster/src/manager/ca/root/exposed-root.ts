import { DEFAULT_ROTATION_POLICY, type FoundedAuthority, nodeOf } from '@leastwise/identity'
import type { Engine } from '../../ports/engine.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { foundedCluster } from '../../state/founded-cluster.ts'

/** Whether the log has the key of the root that stays: the one that is coming, or else the one in force. */
const hasKey = ({ roots: [inForce], rotation }: FoundedAuthority): boolean =>
  (rotation?.target?.root ?? inForce).privateKey !== null

/** False while an exposed root waits to be replaced, or is being replaced. */
export const mayDrain = ({ rotation }: FoundedAuthority): boolean =>
  rotation === null ||
  (rotation.policy.isExposed !== true && (rotation.policy.drains === true || rotation.phase === 'finishing'))

/** Whether connections under a root that has left may drain. Otherwise they are cut. */
export const formerRootsDrain = (authority: FoundedAuthority): boolean =>
  authority.bridges[0]?.drains === true && mayDrain(authority)

/**
 * What goes with a manager that is removed or demoted: if it could read the key of the root in the log, the cluster is to have another root. That is noted
 * in the log; the new key is made when the manager can read nothing more.
 *
 * Order it beside what removes or demotes the manager.
 */
export function rootExposedBy(
  state: ClusterState,
  nodeId: string,
  { kind }: Pick<Engine, 'kind'>,
  now: number,
): readonly ClusterCommand[] {
  const authority = foundedCluster(state)
  // A log in a data directory was read by the manager there alone.
  if (kind === 'file' || nodeOf(state.membership, nodeId)?.role !== 'manager' || !hasKey(authority)) return []
  const policy = { ...(authority.rotation?.policy ?? DEFAULT_ROTATION_POLICY), isExposed: true, drains: false } as const
  return [{ part: 'authority', command: { type: 'plan-rotation', policy, now } }]
}
