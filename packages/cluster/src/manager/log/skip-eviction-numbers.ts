import type { SealedLog } from '@leastwise/raftlog'
import { encodePlainData } from '../../storage/plain-data.ts'
import { decideCluster } from '../state/cluster-decider.ts'
import type { ClusterCommand } from '../state/cluster-state.ts'
import { openStore } from '../state/store.ts'

/**
 * The first command after a restore or an accepted rollback. The command makes the sequence number of the eviction list
 * jump ahead. Nodes may hold eviction lists that the log has lost, and would ignore a new list that reuses the number
 * of a lost list.
 */
export const SKIP_EVICTION_LIST_NUMBERS_COMMAND: ClusterCommand = { part: 'evictions', command: { type: 'restored' } }

/**
 * Skips some sequence numbers of eviction lists, in a log on disk that has no open store. The commands in `more` go
 * into the same entry.
 */
export async function skipEvictionListNumbers(log: SealedLog, ...more: readonly ClusterCommand[]): Promise<void> {
  const { state } = await openStore(log)
  await log.append([encodePlainData(decideCluster(state(), [SKIP_EVICTION_LIST_NUMBERS_COMMAND, ...more]))])
}
