import { chooseCopiesToRemove, createCopyPlacer, hasActiveTask, predictNextNode } from './placement.ts'
import { planDrain, planUpdate, planUpdateOfPausedCopy } from './plan-replacements.ts'
import type { ActualService, DesiredService, ServiceCopy, ServicePlan, ServiceStep } from './plan-types.ts'
import { listStartRevisions, type PlanningContext } from './planning-context.ts'

const BASE_RESTART_PAUSE_MS = 1000
/**
 * The longest pause before a copy of a service restarts. The copy's failure count is reset when its task has run for
 * this long. So a copy that keeps failing starts about once in this period, regardless of how long each task runs.
 */
// Limit: pause before a copy of a service starts again.
// Allowed: none, then 1 second, doubled up to `MAX_RESTART_PAUSE_MS`. Beyond it: -.
const MAX_RESTART_PAUSE_MS = 300_000
/** The maximum number of failures that are counted. This number is enough to reach the longest restart pause. */
const MAX_COUNTED_FAILURES = 12
/**
 * The maximum number of copies that one plan starts. Planning time grows with the number of starts multiplied by the
 * number of nodes. The next plan contains the remaining starts.
 */
const MAX_STARTS_PER_PLAN = 100
/**
 * A timestamp that is more than this far in the future is assumed to come from a wrong clock. The plan does not wait
 * for such a timestamp.
 */
const MAX_CLOCK_SKEW_MS = 60_000

const restartPauseMs = ({ failedOn: { length } }: ServiceCopy): number =>
  length < 2 ? 0 : Math.min(BASE_RESTART_PAUSE_MS * 2 ** (length - 2), MAX_RESTART_PAUSE_MS)

/**
 * Returns the service copy in the state `waiting`, without a task. If the task has failed, the failure is added to
 * `failedOn`.
 */
function toWaitingCopyAfterTaskEnd(copy: ServiceCopy, now: number): ServiceCopy {
  const { state, nodeId, startedAt } = copy
  const endedAt = copy.endedAt ?? now
  const earlier = startedAt !== null && endedAt - startedAt >= MAX_RESTART_PAUSE_MS ? [] : copy.failedOn
  const waiting = { ...copy, state: 'waiting', startedAt: null } as const
  return state === 'failed'
    ? { ...waiting, endedAt, failedOn: [...earlier, nodeId].slice(-MAX_COUNTED_FAILURES) }
    : { ...waiting, endedAt: null, failedOn: earlier }
}

/** Returns the steps that record ended tasks, and the steps that abandon tasks on lost nodes. */
function planStepsForEndedTasks(
  copies: readonly ServiceCopy[],
  situation: PlanningContext,
  now: number,
): readonly ServiceStep[] {
  const { update, revision, nodeOf, placement } = situation
  const failed = copies.find((copy) => copy.state === 'failed' && copy.revision === revision)
  const steps = copies.flatMap((copy): readonly ServiceStep[] => {
    if (copy.state === 'waiting') return []
    const node = nodeOf(copy)
    if (!hasActiveTask(copy) || node === undefined)
      return [{ type: 'wait', copy: toWaitingCopyAfterTaskEnd(copy, now) }]
    if (node.state !== 'lost') return []
    // The task on the lost node may still be running. The task is abandoned only if it was being stopped, or if another
    // node can run the copy.
    const isUseless =
      copy.state === 'stopping' || listStartRevisions(copy, situation).some((one) => placement.hasNodeFor(copy, one))
    return isUseless ? [{ type: 'abandon', copy: toWaitingCopyAfterTaskEnd(copy, now) }] : []
  })
  return update === 'running' && failed !== undefined
    ? [
        { type: 'stop-update', copy: toWaitingCopyAfterTaskEnd(failed, now) },
        ...steps.filter((step) => !isStepForCopy(step, failed)),
      ]
    : steps
}

const isStepForCopy = (step: ServiceStep, { slot }: ServiceCopy): boolean => 'copy' in step && step.copy.slot === slot

/** Yields the copies without a task: those that wait, and new ones in the lowest free slots. */
function* listCopiesWithoutTask(copies: readonly ServiceCopy[], situation: PlanningContext): Generator<ServiceCopy> {
  const { replicas, update } = situation
  // After a failed update, a new copy gets the revision of the copies that were not updated.
  const outdated = update === 'stopped' ? copies.filter((copy) => copy.revision !== situation.revision) : []
  const { revision } = outdated.find(({ state }) => state === 'running') ?? outdated[0] ?? situation
  yield* copies.filter(({ state }) => state === 'waiting')
  const taken = new Set(copies.map(({ slot }) => slot))
  for (let slot = 1; taken.size < replicas; slot += 1) {
    if (taken.has(slot)) continue
    taken.add(slot)
    yield { slot, revision, nodeId: '', state: 'waiting', startedAt: null, endedAt: null, failedOn: [], starts: 0 }
  }
}

function planCopyStarts(copies: readonly ServiceCopy[], situation: PlanningContext) {
  const steps: ServiceStep[] = []
  const unplaced = new Set<number>()
  let isDelayed = false
  let lacksNode = false
  let tries = 0
  for (const idle of listCopiesWithoutTask(copies, situation)) {
    const [preferred, other] = listStartRevisions(idle, situation)
    const { canPlace } = situation.placement
    const revision = other !== undefined && !canPlace(idle, preferred) && canPlace(idle, other) ? other : preferred
    const copy = revision === idle.revision ? idle : { ...idle, revision, endedAt: null, failedOn: [] }
    if (!situation.hasPassed(copy.endedAt, restartPauseMs(copy))) isDelayed = true
    else if (copy.hasData === true || !unplaced.has(revision)) {
      const node = situation.placement.place(copy)
      if (node === null) {
        lacksNode = true
        if (copy.hasData === true) continue
        unplaced.add(revision)
      } else if (node === 'expected') isDelayed = true
      else {
        const started = { state: 'starting', nodeId: node.id, endedAt: null, starts: copy.starts + 1 } as const
        steps.push({ type: 'start', copy: { ...copy, ...started } })
      }
      tries += 1
      if (tries === MAX_STARTS_PER_PLAN) break
    }
  }
  return { steps, isDelayed, lacksNode }
}

function isUpdatedAndStableCopy(copy: ServiceCopy, situation: PlanningContext): boolean {
  const node = situation.nodeOf(copy)
  if (copy.state !== 'running' || copy.revision !== situation.revision || node?.state !== 'ready') return false
  // A new or recently failed copy must first run for `monitorMs`, because a program that fails immediately is also
  // `running` for a moment.
  const isDoubted = copy.starts <= 1 || copy.failedOn.length > 0
  return node.isDrained !== true && (!isDoubted || situation.hasPassed(copy.startedAt, situation.monitorMs))
}

/**
 * Returns the next steps that bring a service to its desired state. The function is pure. A manager uses it to run
 * services, and an application with its own scheduler can use it too.
 *
 * - **Spread.** A copy starts on the node with the fewest copies. A running copy is never moved only to balance the
 *   nodes.
 * - **Restart.** A copy that has ended starts again at once, and after further failures with a growing pause.
 * - **Move.** The copies of a removed node start elsewhere at once. The tasks on a lost node are abandoned if another
 *   node can run their copies.
 * - **Drain.** A copy of a drained node stays until another node can take it. It is then stopped, and its successor must
 *   run for `monitorMs` before the next one is stopped.
 * - **Update.** An outdated copy is stopped, and its successor must run for `monitorMs` before the next one is stopped.
 *   That period starts again when the successor's node reconnects. The update stops when a new copy fails.
 *   An outdated copy that ends restarts with its own revision if it has `keepsRevision`, or no node can run the new one.
 * - **Return.** With `fallbackRevision`, the copies of a stopped update return to that revision one by one.
 * - **Data.** A copy with `hasData` is never moved. It waits for its node.
 *
 * @example
 * ```ts
 * import { planService } from 'leastwise'
 *
 * const nodes = ['a', 'b'].map((id) => ({ id, state: 'ready' as const, revisions: [1], tasks: 0 }))
 * const desired = { replicas: 3, revision: 1, monitorMs: 2000 }
 * const { steps } = planService(desired, { now: Date.now(), update: 'none', copies: [], nodes })
 * assert.deepEqual(
 *   steps.map((step) => step.type === 'start' && step.copy.nodeId),
 *   ['a', 'b', 'a'],
 * )
 * ```
 */
export function planService(desired: DesiredService, { now, update, nodes, ...actual }: ActualService): ServicePlan {
  if (!Number.isSafeInteger(desired.replicas) || desired.replicas < 0)
    throw new TypeError('planService: give a whole number from 0 up as replicas')
  const all = actual.copies.toSorted((a, b) => a.slot - b.slot)
  const nodesById = new Map(nodes.map((node) => [node.id, node]))
  let wakeAt: number | null = null
  const fallback = update === 'stopped' ? desired.fallbackRevision : undefined
  const situation: PlanningContext = {
    ...desired,
    ...(fallback === undefined ? { update } : { update: 'returning', revision: fallback }),
    nodeOf: ({ nodeId }) => nodesById.get(nodeId),
    placement: createCopyPlacer(nodes, all),
    nextNodeOf: (copy, revision) => predictNextNode(nodes, all, copy, revision),
    hasPassed: (at, ms) => {
      if (at === null || ms === 0 || now >= at + ms || at > now + MAX_CLOCK_SKEW_MS) return true
      wakeAt = Math.min(wakeAt ?? Infinity, at + ms)
      return false
    },
  }
  const ends = planStepsForEndedTasks(all, situation, now)
  if (ends.length > 0) return { steps: ends, wakeAt, lacksNode: false, isSettled: false }

  const surplus = chooseCopiesToRemove(all, situation, (copy) => situation.nodeOf(copy)?.state === 'ready')
  const removals = [...surplus].flatMap((copy): readonly ServiceStep[] =>
    copy.state === 'stopping'
      ? []
      : [hasActiveTask(copy) ? { type: 'stop', copy: { ...copy, state: 'stopping' } } : { type: 'forget', copy }],
  )
  if (removals.length > 0) return { steps: removals, wakeAt, lacksNode: false, isSettled: false }

  const copies = all.filter((copy) => !surplus.has(copy))
  const starts = planCopyStarts(copies, situation)
  const drains = planDrain(copies, situation, starts.steps.length > 0)
  const isBusy = starts.steps.length + drains.steps.length > 0
  const planNext = starts.isDelayed ? planUpdateOfPausedCopy : planUpdate
  const updates = isBusy ? { steps: [], lacksNode: false } : planNext(copies, situation)
  const steps = [...starts.steps, ...drains.steps, ...updates.steps]
  const isSettled =
    update === 'none' && all.length === desired.replicas && all.every((copy) => isUpdatedAndStableCopy(copy, situation))
  // A copy stays on a lost node only while no other node can take it.
  const isStranded = copies.some((copy) => hasActiveTask(copy) && situation.nodeOf(copy)?.state === 'lost')
  const lacksNode = isStranded || starts.lacksNode || drains.lacksNode || updates.lacksNode
  return { steps, wakeAt, lacksNode, isSettled }
}
