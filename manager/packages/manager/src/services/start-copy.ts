import { isDeepStrictEqual } from 'node:util'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { createId } from '@leastwise/tokens/id.ts'
import type { ServiceCopy } from '../planner/plan-types.ts'
import type { ManagerComponents } from '../ports/components.ts'
import type { ExternalSources } from '../secrets/sources/external-sources.ts'
import type { FetchedTaskSecrets } from '../secrets/sources/take-values.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import {
  findService,
  findServiceCopy,
  listServiceCopies,
  revisionsOf,
  type ServiceRecord,
} from '../state/parts/tasks/service-list.ts'
import type { TaskRecord } from '../state/parts/tasks/task-list.ts'
import { buildTaskCreationCommands } from '../tasks/creation-commands.ts'
import type { NodePresenceLookup } from '../tasks/node-fit.ts'
import type { ParsedTask } from '../tasks/parse-task.ts'
import { buildStoreServiceCopyCommands } from './copy-commands.ts'
import { collectCopyFacts } from './copy-facts.ts'
import { buildAddPreparationCommands } from './preparations.ts'
import { createPlacementChecker, isNodeLimitedToOneCopy } from './service-nodes.ts'
import { buildAddVolumeCommands, createVolumeCheck } from './service-volumes.ts'

export interface StartCopyDependencies extends Pick<ManagerComponents, 'now' | 'store'> {
  readonly presence: NodePresenceLookup
  readonly sources: Pick<ExternalSources, 'reachFor' | 'takeForTask'>
}

/**
 * Cancels the start of a service copy when a change in the log has made the plan outdated. Values that were fetched for
 * that start are revoked.
 */
class PlanOutdatedError extends Error {}

/** Whether the settings that a plan depends on are unchanged. */
const isDefinitionUnchanged = (planned: ServiceRecord, service: ServiceRecord): boolean =>
  service.createdAt === planned.createdAt &&
  service.lastRevision === planned.lastRevision &&
  service.current.number === planned.current.number &&
  service.replicas === planned.replicas &&
  service.update.state === planned.update.state

/** Whether a copy still needs its planned start. If several managers plan the same start, only the first one gets true. */
function isStartStillDue(
  state: ClusterState,
  { presence }: StartCopyDependencies,
  service: ServiceRecord,
  copy: ServiceCopy,
): boolean {
  const present = findServiceCopy(service, copy.slot)
  const isFree =
    present === null
      ? copy.starts === 1 && service.copies.size < service.replicas
      : present.taskId === null && present.starts + 1 === copy.starts
  const isNodeTaken =
    isNodeLimitedToOneCopy(presence, copy.nodeId, service) &&
    listServiceCopies(service).some(({ nodeId, taskId }) => nodeId === copy.nodeId && taskId !== null)
  return isFree && !isNodeTaken && createVolumeCheck(state, presence, service, false)(copy.nodeId)
}

/** Returns the fields of the task that a copy runs, except for the task's id. */
export function toCopyTaskFields(
  service: ServiceRecord,
  { nodeId, revision, slot }: Pick<ServiceCopy, 'nodeId' | 'revision' | 'slot'>,
): ParsedTask & Pick<TaskRecord, 'imageDigest' | 'nodeId' | 'slot'> {
  const { work, resolvedImage: image } =
    revisionsOf(service).find(({ number }) => number === revision) ?? service.current
  const { zone: _zone, nodeLabels: _labels, ...fields } = work
  const isKnownToNode = image !== undefined && (image.isLocal !== true || image.nodeId === nodeId)
  return { ...fields, ...(isKnownToNode ? { imageDigest: image.digest } : {}), nodeId, service: service.name, slot }
}

/**
 * Creates a task of a service copy, with the grants for the task's secrets. Does nothing if the task is no longer
 * needed.
 *
 * @param planned - The service's record at the time of planning.
 * @param purpose - With `prepare`, the task is a preparation of the copy's successor.
 * @throws the error that refuses the task, for example because a secret has expired or its source fails.
 */
export async function createCopyTask(
  parts: StartCopyDependencies,
  planned: ServiceRecord,
  copy: ServiceCopy,
  purpose: 'prepare' | 'start',
): Promise<void> {
  const { store, sources, presence, now } = parts
  const { name } = planned
  const { work } = revisionsOf(planned).find(({ number }) => number === copy.revision) ?? planned.current
  const id = createId(systemRandom)
  const confirm = (state: ClusterState): ServiceRecord => {
    const service = findService(state.services, name)
    if (service === null || !isDefinitionUnchanged(planned, service)) throw new PlanOutdatedError()
    const isDue =
      purpose === 'start'
        ? isStartStillDue(state, parts, service, copy)
        : isDeepStrictEqual(findServiceCopy(service, copy.slot), findServiceCopy(planned, copy.slot))
    const obstacle = createPlacementChecker(state, parts, name, work)(copy.nodeId)
    // The copy that a preparation replaces may be what fills the node.
    if (!isDue || (obstacle !== null && (purpose === 'start' || obstacle !== 'full'))) throw new PlanOutdatedError()
    return service
  }
  const place = (state: ClusterState): string => {
    confirm(state)
    return copy.nodeId
  }
  const buildCommands = (state: ClusterState, own: FetchedTaskSecrets | undefined): readonly ClusterCommand[] => {
    const service = confirm(state)
    const task = {
      ...toCopyTaskFields(service, copy),
      ...collectCopyFacts(state, presence, service, copy),
      id,
      now: now(),
    }
    return purpose === 'start'
      ? [
          ...buildAddVolumeCommands(state, presence, service, copy),
          ...buildStoreServiceCopyCommands(state, service, copy, id),
          ...buildTaskCreationCommands(state, task, own),
        ]
      : [
          ...buildAddPreparationCommands(state, service, copy, id),
          ...buildTaskCreationCommands(state, { ...task, isPreparation: true }, own),
        ]
  }
  try {
    await sources.takeForTask(work.references, { ...toCopyTaskFields(planned, copy), id, place }, async (own) => {
      await store.commit((state) => buildCommands(state, own))
    })
  } catch (error) {
    if (!(error instanceof PlanOutdatedError)) throw error
  }
}
