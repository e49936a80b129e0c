import type { ServiceCopy } from '../planner/plan-types.ts'
import { decideCluster } from '../state/cluster-decider.ts'
import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import {
  findService,
  findServiceCopy,
  listServiceCopies,
  type ServiceRecord,
} from '../state/parts/tasks/service-list.ts'
import { buildTaskCreationCommands } from '../tasks/creation-commands.ts'
import { buildServiceStepCommands, describeTaskEnd, toSetCopyCommand } from './copy-commands.ts'
import { buildSecretRestartCommand, needsRestartForSecrets } from './define-service.ts'
import {
  buildResolveImageCommands,
  buildSetPreparationsCommands,
  hasPreparationFailed,
  type Replacement,
} from './preparations.ts'
import { toStopUpdateCommand } from './service-versions.ts'
import { buildServiceView, type ServiceView, type ServiceViewInputs } from './service-view.ts'
import { buildAddVolumeCommands, listCopiesInUse } from './service-volumes.ts'
import { createCopyTask, type StartCopyDependencies, toCopyTaskFields } from './start-copy.ts'
import { buildSpareVolumeCommands } from './volume-details.ts'

/** The maximum number of steps in one log entry, which must stay below the size limit of etcd. */
const STEPS_PER_LOG_ENTRY = 200

type AdvanceServiceDependencies = StartCopyDependencies & ServiceViewInputs

/** A service with its plan, and the kinds of task that may be created for it now. */
interface ServiceTurn {
  readonly service: ServiceRecord
  readonly view: ServiceView
  readonly mayPrepare: boolean
  readonly mayStart: boolean
}

const isTaskReportCommand = ({ part, command }: ClusterCommand): boolean =>
  part === 'tasks' && command.type === 'report'

/** Returns the command that stops an update whose new copy cannot be prepared, or is unhealthy. */
function buildFailedUpdateCommands(service: ServiceRecord, view: ServiceView): readonly ClusterCommand[] {
  const { current, update } = service
  if (update.state !== 'running') return []
  const failed = view.preparations.find((one) => hasPreparationFailed(one) && one.copy.revision !== current.number)
  if (failed !== undefined) return [toStopUpdateCommand(service, describeTaskEnd(failed.task))]
  const isUnhealthy = view.copies.some((one) => one.isUnhealthy && one.copy.revision === current.number)
  return isUnhealthy ? [toStopUpdateCommand(service, 'the health check of its image fails')] : []
}

/** Returns the commands that remove the preparations which no replacement needs any more. */
const buildUnneededPreparationCommands = (state: ClusterState, service: ServiceRecord, view: ServiceView) =>
  listServiceCopies(service).flatMap((copy) => {
    const { preparations = [] } = copy
    const needed = preparations.filter(({ taskId }) => view.preparations.some(({ task }) => task.id === taskId))
    return needed.length === preparations.length ? [] : buildSetPreparationsCommands(state, service, copy, needed)
  })

/**
 * Returns the commands that accompany the stop of a copy which is being replaced.
 *
 * @throws the error that would refuse the successor's task, such as an expired secret. The copy then keeps running.
 */
function buildReplacementCommands(
  state: ClusterState,
  service: ServiceRecord,
  { successor, state: progress }: Replacement,
  { now }: ServiceViewInputs,
): readonly ClusterCommand[] {
  const task = { ...toCopyTaskFields(service, successor), id: 'successor', now: now() }
  if (task.references.every(({ from }) => from === null)) decideCluster(state, buildTaskCreationCommands(state, task))
  const copy = findServiceCopy(service, successor.slot)
  if (copy === null || (progress !== 'ready' && copy.taskId !== null)) return []
  return buildSetPreparationsCommands(state, service, { ...copy, preparedNodeId: successor.nodeId }, [])
}

/** Returns the commands for all next steps of a service, except for the steps that create a task. */
function buildNextServiceStepCommands(
  state: ClusterState,
  service: ServiceRecord,
  view: ServiceView,
  inputs: ServiceViewInputs,
): readonly ClusterCommand[] {
  const { presence } = inputs
  const now = inputs.now()
  // These commands change what the plan depends on, so they go first. A volume is recorded here if the log lacks its
  // record: after a restore, or in data of release 0.3.
  const first = [
    buildResolveImageCommands(state, service),
    needsRestartForSecrets(state, service) ? [buildSecretRestartCommand(state, service, now)] : [],
    listCopiesInUse(state, presence, service).flatMap((copy) => buildAddVolumeCommands(state, presence, service, copy)),
    buildSpareVolumeCommands(state, service),
    buildFailedUpdateCommands(service, view),
    buildUnneededPreparationCommands(state, service, view),
  ].find(({ length }) => length > 0)
  if (first !== undefined) return first
  const { replacement } = view
  if (replacement?.state === 'due') return []
  const steps = view.plan.steps.slice(0, STEPS_PER_LOG_ENTRY)
  const commands = [
    ...(replacement === null || replacement.state === 'waiting'
      ? []
      : buildReplacementCommands(state, service, replacement, inputs)),
    ...steps.flatMap((step) => buildServiceStepCommands(state, service, step, now)),
  ]
  // Task reports come last. A report can drop old tasks from the task history, and a later command to remove those
  // tasks would be refused.
  return [...commands.filter((one) => !isTaskReportCommand(one)), ...commands.filter(isTaskReportCommand)]
}

/** Starts a copy. If an outdated copy is refused in an update, its next start has the new revision. */
async function startCopy(parts: AdvanceServiceDependencies, service: ServiceRecord, copy: ServiceCopy): Promise<void> {
  try {
    await createCopyTask(parts, service, copy, 'start')
  } catch (error) {
    const isOutdated = service.update.state === 'running' && copy.revision !== service.current.number
    if (!isOutdated || copy.keepsRevision !== true) throw error
    await parts.store.commit(({ services }) => {
      const newest = findService(services, service.name)
      const record = newest && findServiceCopy(newest, copy.slot)
      return record?.taskId === null ? [toSetCopyCommand(service, { ...record, preparedNodeId: copy.nodeId })] : []
    })
  }
}

/**
 * Performs the next steps of a service. Each step is decided again on the newest state of the log. So all managers can
 * run this function at the same time, and no step is performed twice.
 *
 * @returns whether a step was tried.
 */
export async function advanceService(
  parts: AdvanceServiceDependencies,
  { service, view, mayPrepare, mayStart }: ServiceTurn,
): Promise<boolean> {
  const { store } = parts
  if (buildNextServiceStepCommands(store.state(), service, view, parts).length > 0) {
    await store.commit((state) => {
      const newest = findService(state.services, service.name)
      return newest === null
        ? []
        : buildNextServiceStepCommands(state, newest, buildServiceView(state, newest, parts), parts)
    })
    return true
  }
  if (view.replacement?.state === 'due' && mayPrepare) {
    await createCopyTask(parts, service, view.replacement.successor, 'prepare')
    return true
  }
  const copies = view.plan.steps.flatMap((step) => (step.type === 'start' && mayStart ? step.copy : []))
  const results = await Promise.allSettled(copies.map((copy) => startCopy(parts, service, copy)))
  for (const result of results) if (result.status === 'rejected') throw result.reason
  return copies.length > 0
}
