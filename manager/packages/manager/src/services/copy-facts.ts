import type { CopyFacts } from '@leastwise/contract'
import type { ServiceCopy } from '../planner/plan-types.ts'
import type { ClusterState } from '../state/cluster-state.ts'
import type { ServiceRecord } from '../state/parts/tasks/service-list.ts'
import type { TaskRecord } from '../state/parts/tasks/task-list.ts'
import { findVolumeDetails } from '../state/parts/tasks/volumes.ts'
import type { NodePresenceLookup } from '../tasks/node-fit.ts'
import { isSameTaskTemplate } from './service-versions.ts'

/** Returns the facts for a revision that looks a tag up again which an earlier one has found in a registry. */
function collectPullFacts({ current, former, fallback }: ServiceRecord, revision: number): CopyFacts {
  if (revision !== current.number || current.resolvedImage !== undefined) return {}
  const earlier = [...former, fallback?.revision ?? current].filter(
    ({ work, resolvedImage }) =>
      work.image === current.work.image && resolvedImage !== undefined && resolvedImage.isLocal !== true,
  )
  const formerDigest = earlier.toSorted((a, b) => b.number - a.number)[0]?.resolvedImage?.digest
  if (formerDigest === undefined) return {}
  // A revision that release 0.5 has stored lacks `isRestart`.
  const isRestart = current.isRestart === true || earlier.some(({ work }) => isSameTaskTemplate(work, current.work))
  return isRestart ? { mustPull: true } : { mustPull: true, formerDigest }
}

/** Returns the field `copyFacts` of a copy's task. It is absent if there are no facts, and for a Docker engine. */
export function collectCopyFacts(
  state: ClusterState,
  presence: NodePresenceLookup,
  service: ServiceRecord,
  { nodeId, revision }: ServiceCopy,
): Pick<TaskRecord, 'copyFacts'> {
  if (presence.abilitiesOf(nodeId)?.engine === undefined) return {}
  const volumeIds = findVolumeDetails(state.volumes, service.name, nodeId)?.ids ?? []
  const fallback = service.fallback?.revision.number ?? revision
  const copyFacts: CopyFacts = {
    ...(volumeIds.length === 0 ? {} : { volumeIds }),
    ...(fallback === revision ? {} : { fallback }),
    ...collectPullFacts(service, revision),
  }
  return Object.keys(copyFacts).length === 0 ? {} : { copyFacts }
}
