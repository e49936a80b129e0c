import { membership } from '@leastwise/membership/membership/membership.ts'
import { changedNodes, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { isBlocked } from '../nodes/approval-reason.ts'
import type { ServiceNode } from '../planner/plan-types.ts'
import type { ExternalSources } from '../secrets/sources/external-sources.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import { isDrained } from '../state/parts/drains.ts'
import {
  listServiceCopies,
  revisionsOf,
  type ServiceRecord,
  type ServiceTaskTemplate,
} from '../state/parts/tasks/service-list.ts'
import { countActiveTasksOnNode } from '../state/parts/tasks/task-list.ts'
import {
  canNodeRunTask,
  findPlacementObstacle,
  hasNoHandlersYet,
  hasRequiredLabels,
  type NodePresenceLookup,
  type PlacementObstacle,
  type TaskRequirements,
  taskRequirementsOf,
} from '../tasks/node-fit.ts'
import { createVolumeCheck, offersVolume, runsContainers } from './service-volumes.ts'

/** The information outside the log that decides whether a node can run a service copy. */
export interface PlacementInputs {
  readonly presence: NodePresenceLookup
  readonly sources: Pick<ExternalSources, 'reachFor'>
}

export const serviceCopyRequirementsOf = (
  state: ClusterState,
  { sources }: PlacementInputs,
  service: string,
  work: ServiceTaskTemplate,
): TaskRequirements =>
  taskRequirementsOf(state, { ...work, service }, (nodeId) => {
    for (const { from } of work.references) if (from !== null) sources.reachFor(state, from, { nodeId, service })
  })

/** Whether service copies must move away from a node, because the node is drained or is not a worker. */
export function isNodeDrained(state: ClusterState, nodeId: string): boolean {
  const node = nodeOf(state.membership, nodeId)
  return node !== null && (node.role !== 'worker' || node.availability === 'drain' || isDrained(state.drains, nodeId))
}

/**
 * Returns the nodes that run a copy of the service, and no longer have the labels that the copy needs. A node that fits
 * the current revision is left out, so that an update can replace its copy in place.
 */
export function findNodesThatLostLabels(state: ClusterState, service: ServiceRecord): ReadonlySet<string> {
  const nodeIds = new Set<string>()
  for (const { number, work } of revisionsOf(service))
    for (const { nodeId, revision, taskId } of work.nodeLabels === undefined ? [] : listServiceCopies(service))
      if (revision === number && taskId !== null && !hasRequiredLabels(state, nodeId, work)) nodeIds.add(nodeId)
  return new Set([...nodeIds].filter((nodeId) => !hasRequiredLabels(state, nodeId, service.current.work)))
}

/** Whether a node is connected, and gets its assignments. */
export const isNodeReady = (state: ClusterState, presence: NodePresenceLookup, nodeId: string): boolean =>
  presence.get(nodeId) === 'ready' && !isBlocked(state, nodeId)

/**
 * Creates a function that checks whether a node can run a service copy with the task template `work`. The function
 * returns the obstacle, or null if there is none.
 */
export function createPlacementChecker(
  state: ClusterState,
  sources: PlacementInputs,
  service: string,
  work: ServiceTaskTemplate,
): (nodeId: string) => PlacementObstacle | null {
  const { presence } = sources
  const needs = serviceCopyRequirementsOf(state, sources, service, work)
  return (nodeId) => {
    if ((work.nodeId ?? nodeId) !== nodeId) return 'zone'
    const obstacle = findPlacementObstacle(state, presence, nodeId, needs)
    const abilities = presence.abilitiesOf(nodeId)
    // An unmodified Docker engine gets a service copy only if the service names that node.
    if (
      obstacle === 'unable' &&
      work.nodeId === nodeId &&
      abilities?.kind === 'engine' &&
      canNodeRunTask(abilities, needs)
    )
      return isNodeReady(state, presence, nodeId) ? null : 'away'
    // A standalone task can wait on a node until the node registers its function. A service copy waits at the manager
    // instead, so the copy can still be placed on any node.
    const lacksFunction = work.spec !== undefined && hasNoHandlersYet(abilities)
    return lacksFunction && (obstacle === null || obstacle === 'full') ? 'unable' : obstacle
  }
}

export const listMemberIds = (state: ClusterState): readonly string[] => [
  ...changedNodes(membership.initial, state.membership),
]

/** Whether a node can run only one copy of a service, because that copy holds a port or a volume. */
export const isNodeLimitedToOneCopy = (presence: NodePresenceLookup, nodeId: string, service: ServiceRecord): boolean =>
  offersVolume(presence, nodeId, service) ||
  (presence.abilitiesOf(nodeId)?.engine?.ports.includes(service.name) === true && runsContainers(service))

/** A node for `planService`. `obstacle` says why it cannot run the current revision, and ignores ports and volumes. */
export interface DescribedNode extends ServiceNode {
  readonly obstacle: PlacementObstacle | null
  /** Whether the service's volumes allow a copy on this node. */
  readonly fitsVolumes: boolean
}

/** Whether a node can take a copy now, or after an outage or a queue has ended. */
export const isSuitableNode = ({ obstacle }: Pick<DescribedNode, 'obstacle'>): boolean =>
  obstacle === null || obstacle === 'away' || obstacle === 'engine' || obstacle === 'full'

/**
 * Returns the data that `planService` needs about the given nodes. Nodes that are not members are skipped. This
 * function never sets the state `lost` or the flag `isExpected`.
 */
export function listNodesForServicePlan(
  state: ClusterState,
  sources: PlacementInputs,
  service: ServiceRecord,
  ids: Iterable<string>,
): readonly DescribedNode[] {
  const { presence } = sources
  const finders = revisionsOf(service).map(({ number, work }) => ({
    number,
    find: createPlacementChecker(state, sources, service.name, work),
  }))
  const unlabelled = findNodesThatLostLabels(state, service)
  const members = [...ids].flatMap((id) => {
    if (nodeOf(state.membership, id) === null) return []
    const obstacles = finders.map(({ find }) => find(id))
    return { id, obstacles, obstacle: obstacles[0] ?? null }
  })
  const isOffered = members.some((node) => isSuitableNode(node) && offersVolume(presence, node.id, service))
  const checkVolumes = createVolumeCheck(state, presence, service, isOffered)
  const hasContainers = runsContainers(service)
  return members.map(({ id, obstacles, obstacle }) => {
    const abilities = presence.abilitiesOf(id)
    const tasks = countActiveTasksOnNode(state.tasks, id)
    const fitsVolumes = checkVolumes(id)
    return {
      id,
      state: isNodeReady(state, presence, id) ? 'ready' : 'away',
      revisions: finders.flatMap(({ number }, at) =>
        fitsVolumes && (obstacles[at] ?? 'full') === 'full' ? number : [],
      ),
      tasks,
      room: (abilities?.maxTasks ?? Infinity) - tasks,
      maxCopies: isNodeLimitedToOneCopy(presence, id, service) ? 1 : Infinity,
      isAvoided: hasContainers && abilities?.engine?.takenPorts.includes(service.name) === true,
      isDrained: isNodeDrained(state, id) || unlabelled.has(id),
      obstacle,
      fitsVolumes,
    }
  })
}
