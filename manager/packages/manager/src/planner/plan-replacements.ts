import { canNodeRunRevision, hasActiveTask } from './placement.ts'
import type { ServiceCopy, ServicePlan, ServiceStep } from './plan-types.ts'
import { nextRevisionOf, type PlanningContext } from './planning-context.ts'

type Replacements = Pick<ServicePlan, 'lacksNode' | 'steps'>

/** Returns the first copy that fits. A copy that is still starting comes before one that runs. */
const chooseNextCopyToStop = (
  copies: readonly ServiceCopy[],
  fits: (copy: ServiceCopy) => boolean,
): ServiceCopy | undefined => copies.find((copy) => copy.state === 'starting' && fits(copy)) ?? copies.find(fits)

function toReplaceStep(
  copy: ServiceCopy,
  situation: PlanningContext,
): Extract<ServiceStep, { readonly copy: ServiceCopy }> {
  const revision = nextRevisionOf(copy, situation)
  const successor = { nodeId: situation.nextNodeOf(copy, revision), revision }
  return { type: 'stop', copy: { ...copy, state: 'stopping' }, successor }
}

/**
 * Whether a copy has been running for `monitorMs` while its node was connected. A disconnected node reports the end of
 * a task late, so time without a connection does not count.
 */
function hasRunForMonitorPeriod(copy: ServiceCopy, { hasPassed, monitorMs, nodeOf }: PlanningContext): boolean {
  const node = nodeOf(copy)
  if (copy.state !== 'running' || node?.state !== 'ready') return false
  return hasPassed(copy.startedAt, monitorMs) && hasPassed(node.readySince ?? null, monitorMs)
}

/**
 * Plans to stop the next copy on a drained node. The copy is stopped only when another node can run it and the other
 * copies have run for `monitorMs`.
 */
export function planDrain(
  copies: readonly ServiceCopy[],
  situation: PlanningContext,
  isStarting: boolean,
): Replacements {
  const { update, nodeOf, placement } = situation
  const isLeaving = (copy: ServiceCopy): boolean =>
    (copy.state === 'starting' || copy.state === 'running') && nodeOf(copy)?.isDrained === true
  const reachable = copies.filter((copy) => isLeaving(copy) && nodeOf(copy)?.state === 'ready')
  const next = chooseNextCopyToStop(reachable, (copy) => placement.hasNodeFor(copy, nextRevisionOf(copy, situation)))
  if (next === undefined) return { steps: [], lacksNode: reachable.length > 0 }
  const isOnItsWay = (copy: ServiceCopy): boolean => {
    if (copy.state === 'stopping') return true
    // After a failed update, failing copies of one revision do not block the move of a copy with another revision.
    if (isLeaving(copy) || (update === 'stopped' && copy.revision !== next.revision)) return false
    return !hasRunForMonitorPeriod(copy, situation)
  }
  return { steps: isStarting || copies.some(isOnItsWay) ? [] : [toReplaceStep(next, situation)], lacksNode: false }
}

/**
 * Plans to stop the next outdated copy. The copy is stopped only when the new copies have run for `monitorMs` and a
 * node can run the replacement.
 */
export function planUpdate(copies: readonly ServiceCopy[], situation: PlanningContext): Replacements {
  const { update, revision, replicas, nodeOf, placement } = situation
  const none = { steps: [], lacksNode: false }
  const outdated = copies.filter((copy) => copy.revision !== revision)
  if (update === 'none' && outdated.length === 0) return none
  const isOnItsWay = (copy: ServiceCopy): boolean =>
    copy.state === 'stopping' ||
    (hasActiveTask(copy) && copy.revision === revision && !hasRunForMonitorPeriod(copy, situation))
  if (copies.some(isOnItsWay)) return none
  if (outdated.length === 0)
    return update !== 'returning' && copies.filter(hasActiveTask).length === replicas
      ? { ...none, steps: [{ type: 'end-update' }] }
      : none
  const reachable = outdated.filter((copy) => hasActiveTask(copy) && nodeOf(copy)?.state === 'ready')
  if (update === 'stopped' || reachable.length === 0) return none
  // The node of an outdated copy may be full, with another task already waiting on it. That task then gets the capacity
  // that the stopped copy frees, and the replacement copy must wait. This is allowed only if no other copy of the
  // service is waiting.
  const mayWait = copies.every(hasActiveTask)
  const next = chooseNextCopyToStop(reachable, (copy) => {
    const node = nodeOf(copy)
    const canStay = node !== undefined && canNodeRunRevision(node, revision) && (mayWait || (node.room ?? 0) >= 0)
    return canStay || placement.hasNodeFor(copy, revision)
  })
  return next === undefined ? { ...none, lacksNode: true } : { ...none, steps: [toReplaceStep(next, situation)] }
}

/** Plans to replace an outdated copy that pauses before a restart. So an update can mend a copy that keeps failing. */
export function planUpdateOfPausedCopy(copies: readonly ServiceCopy[], situation: PlanningContext): Replacements {
  const { update, revision, placement } = situation
  const isDue = (copy: ServiceCopy): boolean =>
    copy.state === 'waiting' &&
    copy.keepsRevision === true &&
    copy.revision !== revision &&
    placement.canPlace(copy, revision)
  const copy = update === 'running' ? copies.find(isDue) : undefined
  return { steps: copy === undefined ? [] : [{ ...toReplaceStep(copy, situation), copy }], lacksNode: false }
}
