import { isDeepStrictEqual } from 'node:util'
import { volumeIdsOf } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { ServiceCopy } from '../planner/plan-types.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { listServiceCopies, type ServiceRecord, type ServiceRevision } from '../state/parts/tasks/service-list.ts'
import { findVolumeDetails, listVolumeNodeIds, type VolumeDetails } from '../state/parts/tasks/volumes.ts'
import { hasRequiredLabels, type NodePresenceLookup } from '../tasks/node-fit.ts'

type Place = Pick<ServiceCopy, 'nodeId' | 'slot'>

/** Whether a node has data of a service by the log, and its worker reports no volume or another one. */
export function isVolumeLost(state: ClusterState, presence: NodePresenceLookup, name: string, nodeId: string): boolean {
  const present = volumeIdsOf(presence.abilitiesOf(nodeId)?.engine, name)
  if (present === null || !listVolumeNodeIds(state.volumes, name).includes(nodeId)) return false
  const recorded = findVolumeDetails(state.volumes, name, nodeId)?.ids
  // A volume that was recorded without ids is adopted as it is, but it has to exist.
  if (recorded === undefined) return present.length === 0
  return recorded.some((id) => !present.includes(id))
}

function buildDescribeCommands(
  state: ClusterState,
  service: string,
  nodeId: string,
  details: VolumeDetails,
): readonly ClusterCommand[] {
  const isKnown = isDeepStrictEqual(details, findVolumeDetails(state.volumes, service, nodeId))
  if (isKnown) return []
  return [{ part: 'volumes', command: { type: 'volume-described', service, nodeId, details } }]
}

/** Returns the command that records which slot uses the data on a node, and the ids of its volumes. */
export function buildUseVolumeCommands(
  state: ClusterState,
  presence: NodePresenceLookup,
  name: string,
  { nodeId, slot }: Place,
): readonly ClusterCommand[] {
  const recorded = findVolumeDetails(state.volumes, name, nodeId)?.ids
  const present = volumeIdsOf(presence.abilitiesOf(nodeId)?.engine, name)
  const ids = isVolumeLost(state, presence, name, nodeId) ? recorded : (present ?? recorded)
  return buildDescribeCommands(state, name, nodeId, { slot, ...(ids === undefined ? {} : { ids }) })
}

function listUnusedVolumes(state: ClusterState, service: ServiceRecord) {
  const nodeIds = listVolumeNodeIds(state.volumes, service.name)
  const used = new Set(nodeIds.length === 0 ? [] : listServiceCopies(service).map(({ nodeId }) => nodeId))
  return nodeIds
    .filter((nodeId) => !used.has(nodeId))
    .map((nodeId) => ({ nodeId, details: findVolumeDetails(state.volumes, service.name, nodeId) ?? {} }))
}

/** Returns the commands that mark the data which a service with all its copies does not use. */
export function buildSpareVolumeCommands(state: ClusterState, service: ServiceRecord): readonly ClusterCommand[] {
  if (service.replicas === 0 || service.copies.size !== service.replicas) return []
  return listUnusedVolumes(state, service).flatMap(({ nodeId, details }) =>
    buildDescribeCommands(state, service.name, nodeId, { ...details, isSpare: true }),
  )
}

/**
 * Returns the missing copies of a service for which there is unused data. Each has the node and the former slot of its
 * data. Spare data comes last. Data on a node that the revision excludes is skipped.
 */
export function listReturningCopies(
  state: ClusterState,
  service: ServiceRecord,
  { number: revision, work }: ServiceRevision,
): readonly ServiceCopy[] {
  const missing = service.replicas - service.copies.size
  if (missing <= 0 || work.image === undefined) return []
  const fits = ({ nodeId }: Pick<Place, 'nodeId'>): boolean => {
    const node = nodeOf(state.membership, nodeId)
    if ((work.nodeId ?? nodeId) !== nodeId) return false
    return node === null || ((work.zone ?? node.zone) === node.zone && hasRequiredLabels(state, nodeId, work))
  }
  const isSpare = ({ details }: { readonly details: VolumeDetails }): number => Number(details.isSpare === true)
  const taken = new Set(listServiceCopies(service).map(({ slot }) => slot))
  return listUnusedVolumes(state, service)
    .filter(fits)
    .sort((a, b) => isSpare(a) - isSpare(b) || (a.details.slot ?? 0) - (b.details.slot ?? 0))
    .slice(0, missing)
    .map(({ nodeId, details }) => {
      let { slot = 1 } = details
      while (taken.has(slot)) slot += 1
      taken.add(slot)
      const idle = { state: 'waiting', startedAt: null, endedAt: null, failedOn: [], starts: 0 } as const
      return { ...idle, slot, revision, nodeId, hasData: true }
    })
}
