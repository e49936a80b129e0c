import { nodeOf } from '@leastwise/identity'
import { codeOf } from '../../../errors.ts'
import { type SteadyClock, sleepAndCount } from '../../../system/steady-clock.ts'
import type { ManagerParts } from '../../ports/parts.ts'
import { watchMembers } from '../watch-members.ts'
import { type AwayCounts, createAwayCounts, type Findings } from './away-counts.ts'
import { noteReturn, removalCommands } from './departure.ts'

/** The pause between two looks at the temporary nodes. */
export const LOOK_EVERY_MS = 5000
/** A look that is later than this shows that the process was paused, that the log was slow, or that the clock was set. */
const LATE_MS = 10_000
/** The events for this many nodes fit into one entry of a log in etcd. They also share one push of evictions. */
const REMOVALS_PER_ENTRY = 100
const ABSENCES_PER_ENTRY = 2000

export interface RemoveAbsentOptions extends Pick<ManagerParts, 'announce' | 'presence' | 'store'> {
  readonly clock: SteadyClock
}

function* inBatches<Item>(items: readonly Item[], size: number): Generator<readonly Item[], void, void> {
  for (let at = 0; at < items.length; at += size) yield items.slice(at, at + size)
}

async function commitFindings(
  { store, presence, clock }: RemoveAbsentOptions,
  { isStillAway }: AwayCounts,
  { due, toSave, returned }: Findings,
): Promise<void> {
  for (const nodeId of returned) noteReturn(store, nodeId)
  // A commit may wait for the log, so each plan asks again whether its nodes are away.
  for (const batch of inBatches(due, REMOVALS_PER_ENTRY))
    await store.commit((state) =>
      batch
        .filter((nodeId) => presence.isCurrent() && isStillAway(nodeId))
        .flatMap((nodeId) => removalCommands(state, nodeId, 'away for too long', clock.now())),
    )
  for (const batch of inBatches(toSave, ABSENCES_PER_ENTRY))
    await store.commit(({ membership }) => {
      const absences = batch.filter(({ nodeId }) => isStillAway(nodeId) && nodeOf(membership, nodeId) !== null)
      return [{ part: 'absences', command: { type: 'note', absences } }]
    })
}

/**
 * Removes the temporary nodes that have been away for their time, until the signal fires. Every manager runs it, and
 * the first one whose count is full writes.
 *
 * Time counts only while this manager runs, reads its log, and hears the other managers. The count is a sum of pauses,
 * so setting the clock adds nothing to it.
 */
export async function removeAbsent(options: RemoveAbsentOptions, signal: AbortSignal): Promise<void> {
  const { store, presence, clock, announce } = options
  const counts = createAwayCounts(presence, store.state(), clock.now())
  const follow = (): number => counts.follow(store.state(), clock.now())
  let isFailing = false
  const look = async (): Promise<void> => {
    const before = clock.now()
    const passedMs = await sleepAndCount(clock, LOOK_EVERY_MS, signal)
    try {
      await store.upToDate()
      follow()
      if (!presence.isCurrent() || Math.abs(clock.now() - before - passedMs) > LATE_MS) counts.interrupt()
      else await commitFindings(options, counts, counts.count(store.state(), passedMs, clock.now()))
      isFailing = false
    } catch (error) {
      counts.interrupt()
      if (!isFailing && !signal.aborted) announce({ event: 'background-failed', code: codeOf(error) ?? 'INTERNAL' })
      isFailing = true
    }
  }
  // A cluster without temporary nodes runs no timer.
  for await (const _change of watchMembers(store, signal)) while (follow() > 0) await look()
}
