import type { ClusterCommand, ClusterState } from '../state/cluster-state.ts'
import { findService, type ServiceRecord } from '../state/parts/service-list.ts'
import { stepCommands } from './copy-commands.ts'
import { needsRestartForSecrets, serviceRestartCommand } from './define-service.ts'
import { type ServiceView, type ViewSources, viewService } from './service-view.ts'
import { type CopyStartParts, startCopy } from './start-copy.ts'

/** The steps have to fit into one entry of a log in etcd. */
const STEPS_PER_ENTRY = 200

type AdvanceParts = CopyStartParts & ViewSources

const isReport = ({ part, command }: ClusterCommand): boolean => part === 'tasks' && command.type === 'report'

/** Returns the commands for all next steps of a service, except its starts. */
function nextCommands(state: ClusterState, service: ServiceRecord, view: ServiceView, now: number) {
  if (needsRestartForSecrets(state, service)) return [serviceRestartCommand(state, service, now)]
  const steps = view.plan.steps.slice(0, STEPS_PER_ENTRY)
  const commands = steps.flatMap((step) => stepCommands(state, service, step, now))
  // A report can drop old tasks from the history, and their removal would then be refused.
  return [...commands.filter((one) => !isReport(one)), ...commands.filter(isReport)]
}

/**
 * Takes the next steps of a service. Each is decided again on the newest state of the log. So all managers can do this
 * at once, and no step is taken twice.
 *
 * @param mayStart - If false, no copy is started.
 * @returns whether a step was tried.
 */
export async function advanceService(
  parts: AdvanceParts,
  {
    service,
    view,
    mayStart,
  }: { readonly service: ServiceRecord; readonly view: ServiceView; readonly mayStart: boolean },
): Promise<boolean> {
  const { store, now } = parts
  if (nextCommands(store.state(), service, view, now()).length > 0) {
    await store.commit((state) => {
      const newest = findService(state.services, service.name)
      return newest === null ? [] : nextCommands(state, newest, viewService(state, newest, parts), now())
    })
    return true
  }
  const copies = view.plan.steps.flatMap((step) => (step.type === 'start' && mayStart ? step.copy : []))
  const results = await Promise.allSettled(copies.map((copy) => startCopy(parts, service, copy)))
  for (const result of results) if (result.status === 'rejected') throw result.reason
  return copies.length > 0
}
