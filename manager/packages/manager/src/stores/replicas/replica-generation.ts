import { systemClock } from '@leastwise/base/node/clock.ts'
import { EVENT_GENERATION } from '../../state/events/event-generation.ts'
import type { ClusterStore } from '../../state/store.ts'
import { PRESENCE_TTL_MS } from '../shared/presence-limits.ts'
import { type LocalReplica, readOtherReplicas } from './replica-presence.ts'

/** Whether a replica runs that may not be able to read the events of this release. */
export const hasOlderReplica = async (replica: LocalReplica, signal: AbortSignal): Promise<boolean> =>
  (await readOtherReplicas(replica, signal)).some((other) => other === null || other.reads < EVENT_GENERATION)

/**
 * Announces the generation of this release when the last older replica has gone. Two checks in a row must agree, because
 * a replica is not listed while it starts, or just after an outage of the database.
 */
export async function raiseGenerationAfterUpgrade(
  replica: LocalReplica,
  { store, nodeId }: { readonly store: Pick<ClusterStore, 'commit' | 'state'>; readonly nodeId: string },
  signal: AbortSignal,
): Promise<void> {
  for (let wasDue = false; ;) {
    await systemClock.sleep(PRESENCE_TTL_MS, { signal })
    const { address = '', reads = EVENT_GENERATION } = store.state().managers.get(nodeId) ?? {}
    const isDue = reads < EVENT_GENERATION && !(await hasOlderReplica(replica, signal))
    if (isDue && wasDue)
      await store.commit(() => [{ part: 'managers', command: { type: 'announce', nodeId, address } }])
    wasDue = isDue
  }
}
