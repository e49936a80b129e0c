import { ClusterError } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import type { ServiceRecord } from '../state/parts/tasks/service-list.ts'
import { wordingOfError } from '../state/wording/error-wording.ts'
import { mention, say, verbatim, type Wording } from '../state/wording/wording.ts'
import { checkRequestedNode, chooseNode } from '../tasks/choose-node.ts'
import {
  type DescribedNode,
  isSuitableNode,
  listMemberIds,
  listNodesForServicePlan,
  type PlacementInputs,
  serviceCopyRequirementsOf,
} from './service-nodes.ts'
import type { ServiceView } from './service-view.ts'
import { listDataNodeIds, offersVolume } from './service-volumes.ts'
import { isVolumeLost } from './volume-details.ts'

/** Says why a node with data of a service cannot run a copy. Returns null if it can. */
function describeDataNodeObstacle(node: DescribedNode | undefined): string | null {
  if (node === undefined) return 'was removed'
  if (node.state !== 'ready') return 'is away'
  if (node.isDrained === true) return 'is drained'
  if (node.obstacle === 'engine') return 'has a stopped container engine'
  if (node.obstacle === 'full') return 'is at its limit of tasks'
  if (node.obstacle === 'zone') return 'is not in the zone of the service, or is not the node that it names'
  if (node.obstacle === 'labels') return 'lacks a label that the service needs'
  if (node.obstacle !== null) return 'does not fit the service'
  return node.fitsVolumes ? null : 'has lost the option --container-volume'
}

/** Returns the reason why a port or a volume keeps a copy from all nodes; null if there is another reason. */
function explainPortsAndVolumes(
  state: ClusterState,
  sources: PlacementInputs,
  service: ServiceRecord,
  { copies, dataNodeIds, isAwayForLong }: ServiceView,
): Wording | null {
  const { name } = service
  const { presence } = sources
  const nodes = listNodesForServicePlan(state, sources, service, listMemberIds(state))
  const running = new Set(copies.flatMap(({ copy }) => (copy.state === 'waiting' ? [] : copy.nodeId)))
  // Unused data matters only if a copy has no data yet.
  for (const id of dataNodeIds.length < service.replicas ? listDataNodeIds(state, service) : dataNodeIds) {
    if (presence.get(id) === 'ready' && isVolumeLost(state, presence, name, id))
      return say`its volume on the node ${mention('node', id)} is missing, or is another one than before; bring the volume back, or start with what is there: service forget-volume ${verbatim(name)} ${mention('node', id)}`
    const node = nodes.find((one) => one.id === id)
    const obstacle = describeDataNodeObstacle(node)
    if (obstacle === null || (obstacle === 'is at its limit of tasks' && running.has(id))) continue
    const isLost = node === undefined || (node.state !== 'ready' && isAwayForLong(id))
    const remedy = isLost
      ? say`; to start without that data: service forget-volume ${verbatim(name)} ${mention('node', id)}`
      : say``
    return say`its data is on the node ${mention('node', id)}, which ${verbatim(obstacle)}${remedy}`
  }
  const free = nodes.filter(({ obstacle }) => obstacle === null)
  const offering = nodes.find(
    (node) => isSuitableNode(node) && !running.has(node.id) && offersVolume(presence, node.id, service),
  )
  if (free.length > 0 && offering !== undefined && offering.obstacle !== null)
    return say`the node ${mention('node', offering.id)} has a volume for it, and ${verbatim(describeDataNodeObstacle(offering) ?? '')}`
  if (free.some(({ fitsVolumes }) => !fitsVolumes))
    return say`no free worker has a volume for it; start one with --container-volume ${verbatim(name)}=PATH`
  const taken = free.find(({ id, isAvoided }) => isAvoided === true && !running.has(id))
  if (taken !== undefined)
    return say`another container or program holds its port on the node ${mention('node', taken.id)}`
  // A copy that the plan is about to start is not in `running` yet.
  const hasTooFewNodes = free.length < service.replicas
  return free.length > 0 && free.every(({ id, maxCopies }) => maxCopies === 1 && (hasTooFewNodes || running.has(id)))
    ? say`a copy holds its port or volume on each suitable worker; add a worker, or run fewer copies`
    : null
}

/** Returns the reason why no node can run a copy of a service. */
export function explainMissingNode(
  state: ClusterState,
  sources: PlacementInputs,
  service: ServiceRecord,
  view: ServiceView,
): Wording {
  const reason = explainPortsAndVolumes(state, sources, service, view)
  if (reason !== null) return reason
  const { presence } = sources
  const { work } = service.current
  const { nodeId } = work
  const needs = serviceCopyRequirementsOf(state, sources, service.name, work)
  const named = nodeId === undefined ? null : nodeOf(state.membership, nodeId)
  try {
    if (nodeId === undefined) chooseNode(state, needs, presence)
    else if (named === null) return say`the node ${mention('node', nodeId)} was removed; name another node or a zone`
    else checkRequestedNode(state, presence, nodeId, needs)
  } catch (error) {
    if (error instanceof ClusterError || error instanceof SecretsError) return wordingOfError(error)
    throw error
  }
  if (named === null)
    return work.spec === undefined
      ? say`no worker is ready for the copies of an earlier revision; restart the service`
      : say`no worker has a function for the spec; register one with node.run(fn)`
  if (work.image !== undefined && presence.abilitiesOf(named.nodeId)?.engine?.isDown === true)
    return say`the container engine of the node ${mention('node', named.nodeId)} does not answer; start it`
  const refusal = needs.secretRefusalAt(named)
  if (refusal !== null) return wordingOfError(refusal)
  return say`the node ${mention('node', named.nodeId)} is away, at its limit of tasks, or cannot run the work`
}
