import { evictNode, type Job, type SteadyClock, sleepAndMeasure } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import { buildAuditCommand } from '../../state/parts/audit-trail.ts'
import { watchMembers } from '../watch-members.ts'
import { type AbsenceChanges, type AbsenceCounters, createAbsenceCounters } from './away-counts.ts'
import { AUTOMATIC_REMOVAL_REASONS, buildNodeRemovalCommands, recordNodeReconnected } from './departure.ts'

/** The pause between two checks of the temporary nodes. */
export const CHECK_INTERVAL_MS = 5000
/**
 * The longest tolerated delay of a check for absent nodes. A longer delay means that the process was paused, the log
 * was slow, or the clock was changed. That time does not count as absence.
 */
const MAX_NORMAL_CHECK_DELAY_MS = 10_000
/**
 * The maximum number of node removals in one log entry, which must stay below the size limit of etcd. These removals
 * also share one update of the eviction list.
 */
export const REMOVALS_PER_LOG_ENTRY = 100
const ABSENCES_PER_LOG_ENTRY = 2000
/** The time from a read of the store until the reports of the other replicas are applied. */
const REPORT_DELAY_MS = 1000

export interface RemoveAbsentNodesOptions extends Pick<ManagerComponents, 'presence' | 'store'> {
  readonly clock: SteadyClock
  /** Whether the manager has the option `url`. */
  readonly hasUrl?: boolean
  readonly engine?: Pick<ManagerComponents['engine'], 'polling'>
}

function* inBatches<Item>(items: readonly Item[], size: number): Generator<readonly Item[], void, void> {
  for (let at = 0; at < items.length; at += size) yield items.slice(at, at + size)
}

async function commitAbsenceChanges(
  { store, presence, clock }: RemoveAbsentNodesOptions,
  { isStillAway }: AbsenceCounters,
  { due, toSave, returned }: AbsenceChanges,
): Promise<void> {
  for (const nodeId of returned) recordNodeReconnected(store, nodeId)
  // A commit may have to wait for the log. So each commit checks again whether its nodes are still disconnected.
  for (const batch of inBatches(due, REMOVALS_PER_LOG_ENTRY))
    await store.commit((state) => [
      ...batch
        .filter((nodeId) => presence.isCurrent() && isStillAway(nodeId))
        .flatMap((nodeId) => buildNodeRemovalCommands(state, nodeId, AUTOMATIC_REMOVAL_REASONS.away, clock.now())),
      buildAuditCommand({ kind: 'manager' }, evictNode.path, clock.now()),
    ])
  for (const batch of inBatches(toSave, ABSENCES_PER_LOG_ENTRY))
    await store.commit(({ membership }) => {
      const absences = batch.filter(({ nodeId }) => isStillAway(nodeId) && nodeOf(membership, nodeId) !== null)
      return [{ part: 'absences', command: { type: 'note', absences } }]
    })
}

/**
 * Removes the temporary nodes that have been disconnected for their `removeAfterMs`, until the signal aborts. Every
 * manager runs this job, and the first manager that reaches the limit removes the node.
 *
 * Time counts only while this manager runs, reads its log, and receives the reports of the other managers. The measured
 * time is a sum of timer durations, so a change of the system clock has no effect.
 */
export async function removeAbsentNodes(options: RemoveAbsentNodesOptions, job: Job): Promise<void> {
  const { store, presence, clock, hasUrl = false } = options
  const { signal } = job
  const counts = createAbsenceCounters(presence, store.state(), clock.now(), hasUrl)
  const follow = (): number => counts.follow(store.state(), clock.now())
  const look = async (): Promise<void> => {
    const before = clock.now()
    const passedMs = await sleepAndMeasure(clock, CHECK_INTERVAL_MS, signal)
    try {
      const isPolled = options.engine?.polling?.isOnTime() === true
      if (!isPolled) await store.upToDate()
      follow()
      if (!presence.isCurrent() || Math.abs(clock.now() - before - passedMs) > MAX_NORMAL_CHECK_DELAY_MS)
        counts.interrupt()
      else {
        const changes = counts.count(store.state(), passedMs, clock.now())
        // The node may have connected to another replica since the last poll.
        if (isPolled && changes.due.length > 0) await store.upToDate().then(() => clock.sleep(REPORT_DELAY_MS, job))
        await commitAbsenceChanges(options, counts, changes)
      }
      job.succeeded()
    } catch (error) {
      counts.interrupt()
      job.failed(error)
    }
  }
  // A cluster without temporary nodes runs no timer.
  for await (const _change of watchMembers(store, signal)) while (follow() > 0) await look()
}
