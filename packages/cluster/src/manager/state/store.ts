import { setImmediate } from 'node:timers/promises'
import type { SealedLog, Snapshot } from '@leastwise/raftlog'
import { type LogStore, openLogStore } from '../../storage/log-store.ts'
import { writeList } from '../../storage/plain-data.ts'
import { decide, emptyCluster, evolve, historyOf } from './cluster-decider.ts'
import type { ClusterCommand, ClusterEvent, ClusterState } from './cluster-state.ts'
import { applyEntry, inSnapshot } from './validate-events.ts'

/** The cluster's state and the only way to change it. */
export type Store = LogStore<ClusterState, ClusterCommand, ClusterEvent>

/** After this many bytes of a snapshot, the writer yields to the event loop. */
const BYTES_PER_TURN = 1024 * 1024

/** Encodes the state as a snapshot for the log. */
export async function snapshotOf(state: ClusterState, index: bigint, term: bigint): Promise<Snapshot> {
  const list = writeList(state.storedBytes)
  let inTurn = 0
  for (const event of historyOf(state)) {
    inTurn += list.add(event)
    if (inTurn < BYTES_PER_TURN) continue
    inTurn = 0
    await setImmediate()
  }
  return { index, term, data: list.end() }
}

/**
 * @param onBroken - Is called once, when a write has failed. From then on the store serves its durable state and
 * accepts no more writes.
 */
export const openStore = async (log: SealedLog, onBroken?: (error: Error) => void): Promise<Store> =>
  await openLogStore(
    log,
    {
      initial: emptyCluster,
      decide,
      evolve,
      replay: (state, entry) => applyEntry(state, entry).state,
      restore: inSnapshot,
      snapshotOf,
      sizeOf: ({ storedBytes }) => storedBytes,
    },
    onBroken,
  )
