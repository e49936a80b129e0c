import { withEntry } from '@leastwise/base'
import { fingerprintOfWork, type ReportedCopy } from '@leastwise/contract'
import { secretVersions } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import { buildStoreServiceCopyCommands, buildTaskRemovalCommands } from '../../services/copy-commands.ts'
import { sumUnpinnedSecretVersions } from '../../services/define-service.ts'
import { NEWER_COPY_HANDLER } from '../../services/newer-copies.ts'
import { targetRevisionOf } from '../../services/service-versions.ts'
import { toCopyTaskFields } from '../../services/start-copy.ts'
import { buildUseVolumeCommands } from '../../services/volume-details.ts'
import { decideCluster } from '../../state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import {
  findService,
  findServiceCopy,
  revisionsOf,
  type ServiceCopyRecord,
  type ServiceRecord,
} from '../../state/parts/tasks/service-list.ts'
import { findTask, type TaskRecord } from '../../state/parts/tasks/task-list.ts'
import { lastRestoreTimeOf } from '../../state/restores/last-restore.ts'
import { isMarkedSinceRestore } from '../../state/restores/restore-marks.ts'
import { buildTaskCreationCommands } from '../../tasks/creation-commands.ts'
import type { NodePresenceLookup } from '../../tasks/node-fit.ts'
import { toWireTask } from './wire-assignments.ts'

export type AdoptionDependencies = Pick<ManagerComponents, 'now' | 'store'> & { readonly presence: NodePresenceLookup }
type NewTask = Parameters<typeof buildTaskCreationCommands>[1]

interface CopyOnNode extends ReportedCopy {
  readonly nodeId: string
}

const fingerprintOf = (task: TaskRecord): string => fingerprintOfWork(toWireTask(task, [], ''))

/** Returns the record that a task would get; null if the state refuses the task, for example for an expired secret. */
function tryTask(state: ClusterState, task: NewTask) {
  try {
    const events = decideCluster(state, buildTaskCreationCommands(state, task))
    return (
      events.flatMap((one) => (one.part === 'tasks' && one.event.type === 'task-created' ? one.event.task : []))[0] ??
      null
    )
  } catch {
    return null
  }
}

/** Returns the revision that a reported copy runs, and its task; null if the service has no such revision. */
function findKnownVersion(
  state: ClusterState,
  { now }: AdoptionDependencies,
  service: ServiceRecord,
  copy: CopyOnNode,
) {
  const own = findServiceCopy(service, copy.slot)?.revision
  const revisions = revisionsOf(service).toSorted((a, b) => Number(b.number === own) - Number(a.number === own))
  for (const { number: revision } of revisions) {
    // The first copy of a revision has the tag alone, and each later one has the digest too.
    const { imageDigest, ...fields } = toCopyTaskFields(service, { ...copy, revision })
    for (const digest of [{}, imageDigest === undefined ? {} : { imageDigest }]) {
      const task = { ...fields, ...digest, id: copy.taskId, now: now() }
      const record = tryTask(state, task)
      if (record !== null && fingerprintOf(record) === copy.fingerprint) return { revision, task }
    }
  }
  return null
}

/**
 * Whether a revision stands for a restart with a value from after the restore. A reported copy has started before the
 * restore, so it must not count as restarted.
 */
function hasMissedRestart(state: ClusterState, service: ServiceRecord, number: number): boolean {
  const revision = revisionsOf(service).find((one) => one.number === number)
  if (!service.restartOnSecretChange || revision === undefined) return false
  const isUpdated = (id: string): boolean =>
    secretVersions(state.secrets, id).some(({ createdAt }) => createdAt > lastRestoreTimeOf(state))
  return (
    revision.secretIds.some(isUpdated) && revision.secretVersions === sumUnpinnedSecretVersions(state, revision.work)
  )
}

/** Returns the record of a copy whose definition the log lacks. It gives no secret. */
const toPlaceholder = (
  { taskId: id, nodeId, service, slot }: CopyOnNode,
  now: number,
  identity?: NewTask['identity'],
): NewTask => ({
  id,
  nodeId,
  service,
  slot,
  now,
  handler: NEWER_COPY_HANDLER,
  command: [],
  references: [],
  ...(identity === undefined ? {} : { identity }),
})

function buildRunningTaskCommands(state: ClusterState, task: NewTask): readonly ClusterCommand[] {
  const { id, nodeId, now } = task
  const report = { type: 'report', id, nodeId, state: 'running', exitCode: null, message: 'running', now } as const
  return [...buildTaskCreationCommands(state, task), { part: 'tasks', command: report }]
}

/** Returns the commands that put a running task in the place of a slot's task. */
function buildSlotCommands(
  state: ClusterState,
  service: ServiceRecord,
  record: ServiceCopyRecord,
  { task, revision }: { readonly task: NewTask; readonly revision: number },
): readonly ClusterCommand[] {
  const { slot, nodeId, taskId } = record
  const adopted = {
    slot,
    nodeId,
    revision,
    endedAt: null,
    starts: record.starts + 1,
    failedOn: [],
    state: 'running',
    startedAt: null,
    ...(task.handler === NEWER_COPY_HANDLER ? { isNewerThanBackup: true } : {}),
  } as const
  const withoutTask = { ...service, copies: withEntry(service.copies, String(slot), { ...record, taskId: null }) }
  return [
    ...buildTaskRemovalCommands(state, taskId === null ? [] : [taskId], task.now),
    ...buildStoreServiceCopyCommands(state, withoutTask, adopted, task.id),
    ...buildRunningTaskCommands(state, task),
  ]
}

/** A task that was removed before its node came back must stay removed. */
const isUnknownTask = (state: ClusterState, record: ServiceCopyRecord | null, id: string): boolean =>
  findTask(state.tasks, id) === null && record?.endedTaskIds.includes(id) !== true

/**
 * Returns the commands that keep a copy running which the restored log does not know. The copy takes its slot only if
 * the log has that slot on the same node. So a node cannot displace the copy of another node, or gain a secret. If the
 * copy has ended meanwhile, its node reports that next.
 */
export function buildAdoptionCommands(
  state: ClusterState,
  parts: AdoptionDependencies,
  copy: CopyOnNode,
): readonly ClusterCommand[] {
  const { service: name, nodeId } = copy
  const service = findService(state.services, name)
  const record = service && findServiceCopy(service, copy.slot)
  if (!isUnknownTask(state, record, copy.taskId) || isMarkedSinceRestore(state, { kind: 'service', name })) return []
  const known = service && findKnownVersion(state, parts, service, copy)
  if (service === null || record?.nodeId !== nodeId) {
    const hasVolume = parts.presence.abilitiesOf(nodeId)?.engine?.volumes.includes(name) === true
    // The log runs the same version in this slot on another node, so this copy is not needed.
    if (known !== null && record !== null && !hasVolume) return []
    const added = { part: 'volumes', command: { type: 'volume-added', service: name, nodeId } } as const
    return [
      ...buildRunningTaskCommands(state, toPlaceholder(copy, parts.now())),
      ...(hasVolume ? [added, ...buildUseVolumeCommands(state, parts.presence, name, copy)] : []),
    ]
  }
  if (known !== null)
    return hasMissedRestart(state, service, known.revision) ? [] : buildSlotCommands(state, service, record, known)
  // An update that was asked for after the restore replaces the copy. An unfinished update of the backup does not.
  const target = targetRevisionOf(service)
  const revision = service.updatedAt > lastRestoreTimeOf(state) ? record.revision : target.number
  const task = toPlaceholder(copy, parts.now(), target.work.identity)
  return buildSlotCommands(state, service, record, { task, revision })
}

/**
 * Returns the commands that keep a copy which a node runs in place of its slot's task, although no restore is recorded.
 * The log may be a dump, or the node may lie. So the node gains no right, and the copy gets the slot's revision, which
 * a pending update replaces.
 *
 * @param reported - All copies of the node.
 */
export function buildOwnSlotCommands(
  state: ClusterState,
  copy: CopyOnNode,
  reported: readonly ReportedCopy[],
  now: number,
): readonly ClusterCommand[] {
  const service = findService(state.services, copy.service)
  const record = service && findServiceCopy(service, copy.slot)
  if (service === null || record === null || !isUnknownTask(state, record, copy.taskId)) return []
  const former = findTask(state.tasks, record.taskId ?? '')
  if (former?.nodeId !== copy.nodeId || former.state !== 'running' || former.isUnwanted === true) return []
  if (reported.some(({ taskId }) => taskId === former.id)) return []
  if (fingerprintOf(former) === copy.fingerprint) return []
  const task = toPlaceholder(copy, now, former.identity)
  return buildSlotCommands(state, service, record, { task, revision: record.revision })
}
