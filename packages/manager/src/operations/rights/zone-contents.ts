import { nodeOf } from '@leastwise/identity'
import { inspectSecret, type Reach, secretByName } from '@leastwise/secrets'
import type { ClusterState } from '../../state/cluster-state.ts'
import { findService, revisionsOf, type ServiceTaskTemplate } from '../../state/parts/service-list.ts'
import type { TaskRecord } from '../../state/parts/task-list.ts'
import { listVolumeNodeIds } from '../../state/parts/volumes.ts'

/** A zone in one state of the cluster. */
export interface ZoneView {
  readonly state: ClusterState
  readonly zone: string
}

/** A secret without a limit belongs to no zone. Neither does a secret for several zones. */
export const isLimitedToZone = ({ zone }: ZoneView, { zones }: Reach): boolean =>
  zones?.length === 1 && zones[0] === zone

export const findSecretOrNull = ({ secrets }: ClusterState, nameOrId: string) =>
  inspectSecret(secrets, nameOrId) ?? secretByName(secrets, nameOrId)

export const ownsSecret = (view: ZoneView, nameOrId: string): boolean =>
  isLimitedToZone(view, findSecretOrNull(view.state, nameOrId) ?? {})

export function ownsNode({ state, zone }: ZoneView, nodeId: string): boolean {
  const node = nodeOf(state.membership, nodeId)
  return node?.role === 'worker' && node.zone === zone
}

/** The reconciler starts copies later, with all rights. So the definition itself must stay in the zone. */
export const ownsWork = (view: ZoneView, { nodeId, zone, references }: ServiceTaskTemplate): boolean =>
  (nodeId === undefined ? zone === view.zone : ownsNode(view, nodeId)) &&
  references.every(({ source, from }) => from === null && ownsSecret(view, source))

/** Also true for a free name, unless a removed service of that name has left a volume outside the zone. */
export function ownsService(view: ZoneView, name: string): boolean {
  const service = findService(view.state.services, name)
  return service === null
    ? listVolumeNodeIds(view.state.volumes, name).every((nodeId) => ownsNode(view, nodeId))
    : revisionsOf(service).every(({ work }) => ownsWork(view, work))
}

export const ownsTask = (
  view: ZoneView,
  { nodeId, secrets, service }: Pick<TaskRecord, 'nodeId' | 'secrets' | 'service'>,
): boolean =>
  ownsNode(view, nodeId) &&
  (service === undefined || ownsService(view, service)) &&
  // The lookup is by id alone, because a new secret could take the id of a removed one as its name.
  secrets.every(({ secretId }) => isLimitedToZone(view, inspectSecret(view.state.secrets, secretId) ?? {}))
