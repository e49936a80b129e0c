import type { CopyFacts } from '@leastwise/contract'
import type { ServiceCopy } from '../planner/plan-types.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import type { ServiceRecord } from '../state/parts/service-list.ts'
import type { TaskRecord } from '../state/parts/task-list.ts'
import { findVolumeDetails } from '../state/parts/volumes.ts'
import type { NodePresenceLookup } from '../tasks/node-fit.ts'

/** Whether a revision looks a tag up again that an earlier one has found in a registry. */
function mustPull({ current, former, fallback }: ServiceRecord, revision: number): boolean {
  if (revision !== current.number || current.resolvedImage !== undefined) return false
  return [...former, fallback?.revision ?? current].some(
    ({ work, resolvedImage }) =>
      work.image === current.work.image && resolvedImage !== undefined && resolvedImage.isLocal !== true,
  )
}

/** Returns the field `copyFacts` of a copy's task. It is absent if there are no facts, or the worker cannot read them. */
export function collectCopyFacts(
  state: ClusterState,
  presence: NodePresenceLookup,
  service: ServiceRecord,
  { nodeId, revision }: ServiceCopy,
): Pick<TaskRecord, 'copyFacts'> {
  if (presence.abilitiesOf(nodeId)?.engine?.readsCopyFacts !== true) return {}
  const volumeIds = findVolumeDetails(state.volumes, service.name, nodeId)?.ids ?? []
  const fallback = service.fallback?.revision.number ?? revision
  const copyFacts: CopyFacts = {
    ...(volumeIds.length === 0 ? {} : { volumeIds }),
    ...(fallback === revision ? {} : { fallback }),
    ...(mustPull(service, revision) ? { mustPull: true } : {}),
  }
  return Object.keys(copyFacts).length === 0 ? {} : { copyFacts }
}
