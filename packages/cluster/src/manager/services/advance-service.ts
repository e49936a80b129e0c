import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { findService, type ServiceRecord } from '../state/parts/service-list.ts'
import { buildServiceStepCommands } from './copy-commands.ts'
import { buildServiceRestartCommand, needsRestartForSecrets } from './define-service.ts'
import { buildServiceView, type ServiceView, type ServiceViewInputs } from './service-view.ts'
import { type StartCopyDependencies, startServiceCopy } from './start-copy.ts'

/** The maximum number of steps in one log entry, which must stay below the size limit of etcd. */
const STEPS_PER_LOG_ENTRY = 200

type AdvanceServiceDependencies = StartCopyDependencies & ServiceViewInputs

const isTaskReportCommand = ({ part, command }: ClusterCommand): boolean =>
  part === 'tasks' && command.type === 'report'

/** Returns the commands for all next steps of a service, except for the steps that start a copy. */
function buildNextServiceStepCommands(state: ClusterState, service: ServiceRecord, view: ServiceView, now: number) {
  if (needsRestartForSecrets(state, service)) return [buildServiceRestartCommand(state, service, now)]
  const steps = view.plan.steps.slice(0, STEPS_PER_LOG_ENTRY)
  const commands = steps.flatMap((step) => buildServiceStepCommands(state, service, step, now))
  // Task reports come last. A report can drop old tasks from the task history, and a later command to remove those
  // tasks would be refused.
  return [...commands.filter((one) => !isTaskReportCommand(one)), ...commands.filter(isTaskReportCommand)]
}

/**
 * Performs the next steps of a service. Each step is decided again on the newest state of the log. So all managers can
 * run this function at the same time, and no step is performed twice.
 *
 * @param mayStart - If false, no copy is started.
 * @returns whether a step was tried.
 */
export async function advanceService(
  parts: AdvanceServiceDependencies,
  {
    service,
    view,
    mayStart,
  }: { readonly service: ServiceRecord; readonly view: ServiceView; readonly mayStart: boolean },
): Promise<boolean> {
  const { store, now } = parts
  if (buildNextServiceStepCommands(store.state(), service, view, now()).length > 0) {
    await store.commit((state) => {
      const newest = findService(state.services, service.name)
      return newest === null
        ? []
        : buildNextServiceStepCommands(state, newest, buildServiceView(state, newest, parts), now())
    })
    return true
  }
  const copies = view.plan.steps.flatMap((step) => (step.type === 'start' && mayStart ? step.copy : []))
  const results = await Promise.allSettled(copies.map((copy) => startServiceCopy(parts, service, copy)))
  for (const result of results) if (result.status === 'rejected') throw result.reason
  return copies.length > 0
}
