import { ClusterError } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { MIN_NODE_ID_PREFIX_CHARS } from '../nodes/find-node.ts'
import type { ServiceCopy } from '../planner/plan-types.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { isDrained } from '../state/parts/drains.ts'
import {
  findService,
  listServiceCopies,
  revisionsOf,
  type ServiceCopyRecord,
  type ServiceRecord,
} from '../state/parts/tasks/service-list.ts'
import { listVolumeNodeIds } from '../state/parts/tasks/volumes.ts'
import type { NodePresenceLookup } from '../tasks/node-fit.ts'
import { buildUseVolumeCommands, isVolumeLost } from './volume-details.ts'

/** Whether the ports and volumes of workers apply to a service. */
export const runsContainers = (service: ServiceRecord): boolean =>
  revisionsOf(service).some(({ work }) => work.image !== undefined)

/** Whether the options of a worker give the service a volume. */
export const offersVolume = (presence: NodePresenceLookup, nodeId: string, service: ServiceRecord): boolean =>
  presence.abilitiesOf(nodeId)?.engine?.volumes.includes(service.name) === true && runsContainers(service)

/** Returns the nodes that hold data of a service. */
export const listDataNodeIds = (state: ClusterState, service: ServiceRecord): readonly string[] =>
  runsContainers(service) ? listVolumeNodeIds(state.volumes, service.name) : []

/**
 * Returns a function that says whether the volumes of a service allow a copy on a node. The rules are, in this order:
 *
 * 1. A node with data of the service is allowed while its worker still gives the service the same volume.
 * 2. A node that has a copy is allowed. So the claim of another worker cannot stop a restart or an update.
 * 3. No other node is allowed while a node with data has no copy.
 * 4. If the service has or can get a volume, only the workers that give it a volume are allowed.
 *
 * @param isOffered - Whether any suitable worker gives the service a volume.
 */
export function createVolumeCheck(
  state: ClusterState,
  presence: NodePresenceLookup,
  service: ServiceRecord,
  isOffered: boolean,
): (nodeId: string) => boolean {
  const withData = new Set(listDataNodeIds(state, service))
  if (withData.size === 0 && !isOffered) return () => true
  const withCopy = new Set(listServiceCopies(service).map(({ nodeId }) => nodeId))
  const hasUnusedData = [...withData].some((nodeId) => !withCopy.has(nodeId))
  return (nodeId) =>
    withData.has(nodeId)
      ? offersVolume(presence, nodeId, service) && !isVolumeLost(state, presence, service.name, nodeId)
      : withCopy.has(nodeId) || (!hasUnusedData && offersVolume(presence, nodeId, service))
}

/** Returns the commands that record a volume, if the copy gets one on its node. */
export function buildAddVolumeCommands(
  state: ClusterState,
  presence: NodePresenceLookup,
  service: ServiceRecord,
  copy: Pick<ServiceCopy, 'nodeId' | 'slot'>,
): readonly ClusterCommand[] {
  const { nodeId } = copy
  if (!offersVolume(presence, nodeId, service)) return []
  const added = { part: 'volumes', command: { type: 'volume-added', service: service.name, nodeId } } as const
  return [
    ...(listDataNodeIds(state, service).includes(nodeId) ? [] : [added]),
    ...buildUseVolumeCommands(state, presence, service.name, copy),
  ]
}

/** Returns the copies of a service that have a task, and can stay on their nodes. One copy stands for each node. */
export const listCopiesInUse = (
  state: ClusterState,
  presence: NodePresenceLookup,
  service: ServiceRecord,
): readonly ServiceCopyRecord[] => {
  const inUse = listServiceCopies(service).filter(
    ({ nodeId, taskId }) =>
      taskId !== null &&
      presence.get(nodeId) === 'ready' &&
      nodeOf(state.membership, nodeId) !== null &&
      !isDrained(state.drains, nodeId),
  )
  return [...new Map(inUse.map((copy) => [copy.nodeId, copy])).values()]
}

/**
 * Returns the command that lets a service start without the data on one node.
 *
 * @param given - The node's id, or a prefix of it. The node and the service may have been removed.
 * @throws ClusterError `NOT_FOUND`; `USAGE` while a copy uses the volume.
 */
export function buildForgetVolumeCommand(
  state: ClusterState,
  presence: NodePresenceLookup,
  name: string,
  given: string,
): ClusterCommand {
  const all = listVolumeNodeIds(state.volumes, name)
  const [nodeId, ...others] = all.filter((id) => given.length >= MIN_NODE_ID_PREFIX_CHARS && id.startsWith(given))
  if (nodeId === undefined || others.length > 0)
    throw new ClusterError('NOT_FOUND', 'the service has no volume on a node with this id; look at service inspect')
  const service = findService(state.services, name)
  if (
    service !== null &&
    offersVolume(presence, nodeId, service) &&
    listCopiesInUse(state, presence, service).some((copy) => copy.nodeId === nodeId)
  )
    throw new ClusterError('USAGE', `a copy of ${name} uses this volume; drain the node, or scale the service to 0`)
  return { part: 'volumes', command: { type: 'volume-forgotten', service: name, nodeId } }
}
