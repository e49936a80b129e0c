import type { ServiceAnswer } from '@leastwise/contract'
import type { ClusterState } from '../state/cluster-state.ts'
import { findServiceCopy, type ServiceRecord } from '../state/parts/tasks/service-list.ts'
import { findTask } from '../state/parts/tasks/task-list.ts'
import { findWording, mention, say, verbatim, type Wording } from '../state/wording/wording.ts'
import { describeTaskEnd } from './copy-commands.ts'
import { needsRestartForSecrets } from './define-service.ts'
import { explainMissingNode } from './explain-missing-node.ts'
import { listNewerCopyConditionsOf } from './newer-copies.ts'
import { hasPreparationFailed } from './preparations.ts'
import { findNodesThatLostLabels, isNodeDrained, type PlacementInputs } from './service-nodes.ts'
import { findActiveFallback } from './service-versions.ts'
import type { ServiceCopyView, ServiceView } from './service-view.ts'

/**
 * The reason why a service is not in its desired state. The reason never includes a task's message, which may contain a
 * secret.
 */
export type ServiceProblem =
  | 'a copy cannot be created'
  | 'a copy cannot be prepared'
  | 'a copy has no node'
  | 'a copy is unhealthy'
  | 'a copy keeps failing'
  | 'its update has stopped'
  | 'the health check of its image has never passed'

/** Whether a copy of a revision has failed, and has not run for `monitorMs` since the failure. */
function isCopyFailing({ copy }: ServiceCopyView, revision: number, monitorMs: number, now: number): boolean {
  if (copy.revision !== revision) return false
  const isProven = copy.state === 'running' && Math.abs(now - (copy.startedAt ?? now)) >= monitorMs
  return copy.failedOn.length > 1 && copy.state !== 'stopping' && !isProven
}

/** Returns what keeps the copies from running a revision; null if nothing does. */
function findCopyProblem(
  { monitorMs }: ServiceRecord,
  view: ServiceView,
  { revision, isRefused, now }: { readonly revision: number; readonly isRefused: boolean; readonly now: number },
): Extract<ServiceProblem, `a copy ${string}`> | null {
  if (isRefused) return 'a copy cannot be created'
  if (view.preparations.some(hasPreparationFailed)) return 'a copy cannot be prepared'
  if (view.plan.lacksNode) return 'a copy has no node'
  if (view.copies.some((copy) => isCopyFailing(copy, revision, monitorMs, now))) return 'a copy keeps failing'
  return view.copies.some(({ copy, isUnhealthy }) => isUnhealthy && copy.revision === revision)
    ? 'a copy is unhealthy'
    : null
}

export const findServiceProblem = (
  service: ServiceRecord,
  view: ServiceView,
  isRefused: boolean,
  now: number,
): ServiceProblem | null =>
  service.update.state === 'stopped'
    ? 'its update has stopped'
    : (findCopyProblem(service, view, { revision: service.current.number, isRefused, now }) ??
      (view.copies.some(({ isNeverHealthy }) => isNeverHealthy)
        ? 'the health check of its image has never passed'
        : null))

export interface ServiceStatusInputs extends PlacementInputs {
  readonly state: ClusterState
  readonly now: number
  /** The message of the error that prevented the last start of a copy; null if there is none. */
  readonly refusal: Wording | null
}

/** Says why the copies do not run a revision; null if nothing keeps them from it. */
function explainCopyProblem(
  service: ServiceRecord,
  view: ServiceView,
  revision: number,
  facts: ServiceStatusInputs,
): Wording | null {
  const { state, now, refusal } = facts
  const problem = findCopyProblem(service, view, { revision, isRefused: refusal !== null, now })
  switch (problem) {
    case null:
      return null
    case 'a copy cannot be created':
      return say`${verbatim(problem)}: ${refusal ?? say``}`
    case 'a copy cannot be prepared': {
      const task = view.preparations.findLast(hasPreparationFailed)?.task ?? null
      return say`${verbatim(problem)} on the node ${mention('node', task?.nodeId ?? '')}: ${verbatim(describeTaskEnd(task))}`
    }
    case 'a copy has no node':
      return explainMissingNode(state, facts, service, view)
    case 'a copy is unhealthy':
      return say`${verbatim(problem)} on the node ${mention('node', view.copies.find(({ isUnhealthy }) => isUnhealthy)?.copy.nodeId ?? '')}: the health check of its image fails`
    case 'a copy keeps failing': {
      const slot = view.copies.find((copy) => isCopyFailing(copy, revision, service.monitorMs, now))?.copy.slot ?? 0
      const lastId = findServiceCopy(service, slot)?.endedTaskIds.at(-1) ?? ''
      return say`${verbatim(problem)}: ${verbatim(describeTaskEnd(findTask(state.tasks, lastId)))}`
    }
  }
}

/** Says what a service without a problem waits for; null if that takes only a moment. */
function explainProgress({ copies, replacement }: ServiceView): Wording | null {
  const away = copies.find(({ copy, isReachable }) => !isReachable && copy.state !== 'waiting')
  if (away !== undefined) return say`the node ${mention('node', away.copy.nodeId)} is away`
  if (replacement?.state === 'waiting')
    return say`the node ${mention('node', replacement.successor.nodeId)} prepares the next copy`
  for (const { copy, task } of copies) {
    if (copy.state === 'stopping') return say`a copy stops on the node ${mention('node', copy.nodeId)}`
    if (copy.state !== 'starting' || task?.image === undefined) continue
    if (task.state === 'preparing') return say`the node ${mention('node', copy.nodeId)} pulls the image`
    if (task.state === 'starting')
      return say`a copy on the node ${mention('node', copy.nodeId)} starts, or has not passed its health check yet`
  }
  return null
}

/** Says which copy has stopped an update, and how far the return to the former version is. */
function explainStoppedUpdate(service: ServiceRecord, view: ServiceView, facts: ServiceStatusInputs): Wording {
  const failure = say`a new copy has failed: ${verbatim(service.update.reason ?? '')}`
  const fallback = findActiveFallback(service)?.revision
  if (service.pauseOnFailure === true) {
    const updated = view.copies.filter(({ copy }) => copy.revision === service.current.number)
    const running = updated.filter(({ copy, isUnhealthy }) => copy.state === 'running' && !isUnhealthy).length
    return say`${failure}; the update is paused, and each copy keeps its version (${running} of ${updated.length} new copies run)`
  }
  if (fallback === undefined) return failure
  const problem = explainCopyProblem({ ...service, current: fallback }, view, fallback.number, facts)
  if (problem !== null) return say`the former version is not back, because ${problem}. Before that, ${failure}`
  const isBack = view.copies.every(({ copy }) => copy.revision === fallback.number && copy.state === 'running')
  return say`${failure}; the former version ${verbatim(isBack ? 'runs' : 'comes back')}`
}

/** Returns the state of a service, and the reason for that state. */
export function describeService(
  service: ServiceRecord,
  view: ServiceView,
  facts: ServiceStatusInputs,
): Pick<ServiceAnswer, 'running' | 'state'> & { readonly reason?: Wording } {
  const { state } = facts
  const { copies, plan } = view
  const running = copies.filter(({ copy, isReachable }) => copy.state === 'running' && isReachable).length
  const [condition] = listNewerCopyConditionsOf(state, service)
  const newer = condition && findWording(condition)
  if (service.update.state === 'stopped') {
    const reason = explainStoppedUpdate(service, view, facts)
    return { running, state: 'update-stopped', reason: newer === undefined ? reason : say`${reason}; ${newer}` }
  }
  if (newer !== undefined) return { running, state: plan.isSettled ? 'settled' : 'waiting', reason: newer }
  const problem = explainCopyProblem(service, view, service.current.number, facts)
  if (problem !== null) {
    const unlabelled = findNodesThatLostLabels(state, service)
    const staying = copies.find(
      ({ copy: { state: phase, nodeId } }) =>
        phase === 'running' && (isNodeDrained(state, nodeId) || unlabelled.has(nodeId)),
    )?.copy.nodeId
    const reason =
      staying === undefined
        ? problem
        : say`a copy stays on the ${verbatim(unlabelled.has(staying) ? '' : 'drained ')}node ${mention('node', staying)}, because ${problem}`
    return { running, state: 'waiting', reason }
  }
  const isUpdating = service.update.state === 'running' || needsRestartForSecrets(state, service)
  if (!isUpdating && plan.isSettled) return { running, state: 'settled' }
  const reason = explainProgress(view)
  return { running, state: isUpdating ? 'updating' : 'changing', ...(reason === null ? {} : { reason }) }
}
