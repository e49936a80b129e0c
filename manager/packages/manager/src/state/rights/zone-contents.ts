import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { inspectSecret, secretByName } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { Reach } from '@leastwise/secrets/catalogue/reach.ts'
import type { ClusterState } from '../cluster-state.ts'
import { findZoneBySecrets } from '../events/older-data.ts'
import { findIdentityGrant } from '../parts/identity/identity-grants.ts'
import { granteesOf } from '../parts/secrets/grant-book.ts'
import { findService, revisionsOf, type ServiceTaskTemplate } from '../parts/tasks/service-list.ts'
import type { TaskRecord } from '../parts/tasks/task-list.ts'
import { findVolumeZone, listVolumeNodeIds } from '../parts/tasks/volumes.ts'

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

/** Whether the workers of the zone get the secret. */
export function reachesZone(view: ZoneView, secretId: string): boolean {
  const { secrets, grants } = view.state
  const { zones, users = [] } = inspectSecret(secrets, secretId) ?? {}
  return (
    isLimitedToZone(view, { zones }) ||
    users.some(({ nodeId }) => ownsNode(view, nodeId)) ||
    granteesOf(grants, secretId).some(({ zone, nodeId = '' }) => zone === view.zone || ownsNode(view, nodeId))
  )
}

/** Returns the zone in which a version of a service runs. A named worker may have been removed since. */
export function zoneOfPlace(state: ClusterState, name: string, work: ServiceTaskTemplate): string | undefined {
  if (work.nodeId === undefined) return work.zone
  const node = nodeOf(state.membership, work.nodeId)
  if (node !== null) return node.role === 'worker' ? node.zone : undefined
  const service = findService(state.services, name)
  if (service === null) return undefined
  const onNode = [...revisionsOf(service), ...(service.previous ? [service.previous.revision] : [])].filter(
    (one) => one.work.nodeId === work.nodeId,
  )
  return onNode.find(({ nodeZone }) => nodeZone !== undefined)?.nodeZone ?? findZoneBySecrets(state, onNode)
}

/** The reconciler starts copies later, with all rights. So the definition itself must stay in the zone. */
export const ownsWork = (view: ZoneView, name: string, work: ServiceTaskTemplate): boolean =>
  zoneOfPlace(view.state, name, work) === view.zone &&
  work.references.every(({ source, from }) => from === null && ownsSecret(view, source))

/** Also true for a free name, unless a removed service of that name has left a volume outside the zone. */
export function ownsService(view: ZoneView, name: string): boolean {
  const { services, volumes } = view.state
  const service = findService(services, name)
  return service === null
    ? listVolumeNodeIds(volumes, name).every(
        (nodeId) => ownsNode(view, nodeId) || findVolumeZone(volumes, name, nodeId) === view.zone,
      )
    : revisionsOf(service).every(({ work }) => ownsWork(view, name, work))
}

export const ownsGrant = (view: ZoneView, name: { readonly service: string; readonly zone: string }): boolean =>
  name.zone === view.zone &&
  (findIdentityGrant(view.state.identityGrants, name)?.isOwned === true || ownsService(view, name.service))

/** A new task, and a task that release 0.5 has created, belong to the zone of all that they use. */
export const ownsTask = (
  view: ZoneView,
  { nodeId, ownerZone, secrets, service }: Pick<TaskRecord, 'nodeId' | 'ownerZone' | 'secrets' | 'service'>,
): boolean =>
  ownerZone === undefined
    ? ownsNode(view, nodeId) &&
      (service === undefined || ownsService(view, service)) &&
      // The lookup is by id alone, because a new secret could take the id of a removed one as its name.
      secrets.every(({ secretId }) => isLimitedToZone(view, inspectSecret(view.state.secrets, secretId) ?? {}))
    : ownerZone === view.zone
