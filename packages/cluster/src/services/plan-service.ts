import { canRun, chooseSurplus, createPlacement, hasTask, type Placement } from './placement.ts'
import type { ActualService, DesiredService, ServiceCopy, ServiceNode, ServicePlan, ServiceStep } from './plan-types.ts'

const SECOND_RESTART_PAUSE_MS = 1000
/**
 * A task that has run for this long also ends a series of failures. So a copy that keeps failing starts once in this
 * time, however long each task runs.
 */
// Limit (Secrets and tasks): pause before a copy of a service starts again | none, then 1 second, doubled up to $ | -
const MAX_RESTART_PAUSE_MS = 300_000
/** This many failures are enough for the longest pause. */
const MAX_COUNTED_FAILURES = 12
/** A plan costs the number of its starts times the number of nodes. The next plan has the remaining starts. */
const MAX_STARTS_OF_PLAN = 100
/** A time that is further in the future comes from a clock that was wrong. Nothing waits for it. */
const MAX_CLOCK_SKEW_MS = 60_000

/** What the parts of one plan share. */
interface Situation extends DesiredService, Pick<ActualService, 'update'> {
  readonly nodeOf: (copy: ServiceCopy) => ServiceNode | undefined
  readonly placement: Placement
  /** Whether `ms` have passed since `at`. If not, the plan wakes the host then. */
  readonly hasPassed: (at: number | null, ms: number) => boolean
}

const restartPauseMs = ({ failedOn: { length } }: ServiceCopy): number =>
  length < 2 ? 0 : Math.min(SECOND_RESTART_PAUSE_MS * 2 ** (length - 2), MAX_RESTART_PAUSE_MS)

/** Returns a copy without its task, and counts a failure. */
function toWaiting(copy: ServiceCopy, now: number): ServiceCopy {
  const { state, nodeId, startedAt } = copy
  const endedAt = copy.endedAt ?? now
  const earlier = startedAt !== null && endedAt - startedAt >= MAX_RESTART_PAUSE_MS ? [] : copy.failedOn
  const waiting = { ...copy, state: 'waiting', startedAt: null } as const
  return state === 'failed'
    ? { ...waiting, endedAt, failedOn: [...earlier, nodeId].slice(-MAX_COUNTED_FAILURES) }
    : { ...waiting, endedAt: null, failedOn: earlier }
}

const toStopStep = (copy: ServiceCopy): ServiceStep => ({ type: 'stop', copy: { ...copy, state: 'stopping' } })

/** Returns the revision with which a copy starts. After a failed update, each copy keeps the one that it has. */
const nextRevisionOf = (copy: ServiceCopy, { update, revision }: Situation): number =>
  update === 'stopped' ? copy.revision : revision

/** Counts the tasks that have ended, and gives up those of lost nodes. */
function planEnds(copies: readonly ServiceCopy[], situation: Situation, now: number): readonly ServiceStep[] {
  const { update, revision, nodeOf, placement } = situation
  const failed = copies.find((copy) => copy.state === 'failed' && copy.revision === revision)
  const steps = copies.flatMap((copy): readonly ServiceStep[] => {
    if (copy.state === 'waiting') return []
    const node = nodeOf(copy)
    if (!hasTask(copy) || node === undefined) return [{ type: 'wait', copy: toWaiting(copy, now) }]
    if (node.state !== 'lost') return []
    // The task may still run. It is kept unless another node can take over.
    const isUseless = copy.state === 'stopping' || placement.hasNodeFor(nextRevisionOf(copy, situation))
    return isUseless ? [{ type: 'abandon', copy: toWaiting(copy, now) }] : []
  })
  return update === 'running' && failed !== undefined
    ? [{ type: 'stop-update', copy: toWaiting(failed, now) }, ...steps.filter((step) => !isStepOf(step, failed))]
    : steps
}

const isStepOf = (step: ServiceStep, { slot }: ServiceCopy): boolean => 'copy' in step && step.copy.slot === slot

/** Yields the copies without a task: those that wait, and new ones in the lowest free slots. */
function* listIdleCopies(copies: readonly ServiceCopy[], { replicas, revision }: Situation): Generator<ServiceCopy> {
  yield* copies.filter(({ state }) => state === 'waiting')
  const taken = new Set(copies.map(({ slot }) => slot))
  for (let slot = 1; taken.size < replicas; slot += 1) {
    if (taken.has(slot)) continue
    taken.add(slot)
    yield { slot, revision, nodeId: '', state: 'waiting', startedAt: null, endedAt: null, failedOn: [], starts: 0 }
  }
}

function planStarts(copies: readonly ServiceCopy[], situation: Situation) {
  const steps: ServiceStep[] = []
  const unplaced = new Set<number>()
  let isDelayed = false
  let tries = 0
  for (const idle of listIdleCopies(copies, situation)) {
    const revision = nextRevisionOf(idle, situation)
    const copy = revision === idle.revision ? idle : { ...idle, revision, endedAt: null, failedOn: [] }
    if (!situation.hasPassed(copy.endedAt, restartPauseMs(copy))) isDelayed = true
    else if (!unplaced.has(revision)) {
      const node = situation.placement.place(copy)
      if (node === null) unplaced.add(revision)
      else if (node === 'expected') isDelayed = true
      else {
        const started = { state: 'starting', nodeId: node.id, endedAt: null, starts: copy.starts + 1 } as const
        steps.push({ type: 'start', copy: { ...copy, ...started } })
      }
      tries += 1
      if (tries === MAX_STARTS_OF_PLAN) break
    }
  }
  return { steps, isDelayed, lacksNode: unplaced.size > 0 }
}

/** Stops the copies of drained nodes. A running copy is stopped only while no other copy is on its way. */
function planDrain(copies: readonly ServiceCopy[], { nodeOf }: Situation, isStarting: boolean): readonly ServiceStep[] {
  const isReachable = (copy: ServiceCopy): boolean => nodeOf(copy)?.state === 'ready'
  const leaving = copies.filter(
    (copy) => hasTask(copy) && copy.state !== 'stopping' && nodeOf(copy)?.isDrained === true,
  )
  const idle = leaving.filter((copy) => copy.state === 'starting' || !isReachable(copy))
  if (idle.length > 0) return idle.map(toStopStep)
  const isMoving = copies.some((copy) => (copy.state === 'starting' || copy.state === 'stopping') && isReachable(copy))
  return isStarting || isMoving ? [] : leaving.slice(0, 1).map(toStopStep)
}

const hasProvenItself = (copy: ServiceCopy, { hasPassed, monitorMs }: Situation): boolean =>
  copy.state === 'running' && hasPassed(copy.startedAt, monitorMs)

/** Stops the next outdated copy, once the new copies have proven themselves and a node can take its successor. */
function planUpdate(copies: readonly ServiceCopy[], situation: Situation) {
  const { update, revision, replicas, nodeOf, placement } = situation
  const none = { steps: [] as readonly ServiceStep[], lacksNode: false }
  const outdated = copies.filter((copy) => copy.revision !== revision)
  if (update === 'none' && outdated.length === 0) return none
  const isOnItsWay = (copy: ServiceCopy): boolean =>
    copy.state === 'stopping' || (hasTask(copy) && copy.revision === revision && !hasProvenItself(copy, situation))
  if (copies.some(isOnItsWay)) return none
  if (outdated.length === 0)
    return copies.filter(hasTask).length === replicas ? { ...none, steps: [{ type: 'end-update' } as const] } : none
  const reachable = outdated.filter((copy) => hasTask(copy) && nodeOf(copy)?.state === 'ready')
  if (update === 'stopped' || reachable.length === 0) return none
  const hasOtherNode = placement.hasNodeFor(revision)
  const replaceable = reachable.filter((copy) => {
    const node = nodeOf(copy)
    return hasOtherNode || (node !== undefined && canRun(node, revision) && (node.room ?? 0) >= 0)
  })
  const next = replaceable.find(({ state }) => state === 'starting') ?? replaceable[0]
  return next === undefined ? { ...none, lacksNode: true } : { ...none, steps: [toStopStep(next)] }
}

function isSettledCopy(copy: ServiceCopy, situation: Situation): boolean {
  const node = situation.nodeOf(copy)
  if (copy.state !== 'running' || copy.revision !== situation.revision || node?.state !== 'ready') return false
  // A program that fails at once is also `running` for a moment.
  const isDoubted = copy.starts <= 1 || copy.failedOn.length > 0
  return node.isDrained !== true && (!isDoubted || hasProvenItself(copy, situation))
}

/**
 * Returns the next steps that bring a service to its desired state. The function is pure. A manager runs its services
 * with it, and a host with its own scheduler can do the same.
 *
 * - **Spread.** A copy starts on the node with the fewest copies. A running copy is never moved to a new node for that.
 * - **Restart.** A copy that has ended starts again at once, and after further failures with a growing pause.
 * - **Move.** The copies of a removed node start elsewhere at once. Those of a drained node are stopped first, one by
 *   one. Those of a lost node are abandoned if another node can take them.
 * - **Update.** An outdated copy is stopped, and its successor must run for `monitorMs` before the next one is stopped.
 *   The update stops when a new copy fails.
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
  const situation: Situation = {
    ...desired,
    update,
    nodeOf: ({ nodeId }) => nodesById.get(nodeId),
    placement: createPlacement(nodes, all),
    hasPassed: (at, ms) => {
      if (at === null || ms === 0 || now >= at + ms || at > now + MAX_CLOCK_SKEW_MS) return true
      wakeAt = Math.min(wakeAt ?? Infinity, at + ms)
      return false
    },
  }
  const ends = planEnds(all, situation, now)
  if (ends.length > 0) return { steps: ends, wakeAt, lacksNode: false, isSettled: false }

  const surplus = chooseSurplus(all, desired, (copy) => situation.nodeOf(copy)?.state === 'ready')
  const removals = [...surplus].flatMap((copy): readonly ServiceStep[] =>
    copy.state === 'stopping' ? [] : [hasTask(copy) ? toStopStep(copy) : { type: 'forget', copy }],
  )
  if (removals.length > 0) return { steps: removals, wakeAt, lacksNode: false, isSettled: false }

  const copies = all.filter((copy) => !surplus.has(copy))
  const starts = planStarts(copies, situation)
  const drains = planDrain(copies, situation, starts.steps.length > 0)
  const isBusy = starts.isDelayed || starts.steps.length + drains.length > 0
  const updates = isBusy ? { steps: [], lacksNode: false } : planUpdate(copies, situation)
  const steps = [...starts.steps, ...drains, ...updates.steps]
  const isSettled =
    update === 'none' && all.length === desired.replicas && all.every((copy) => isSettledCopy(copy, situation))
  return { steps, wakeAt, lacksNode: starts.lacksNode || updates.lacksNode, isSettled }
}
