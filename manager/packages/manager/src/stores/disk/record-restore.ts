import type { RadiusStep } from '@leastwise/contract'
import type { SealedLog } from '@leastwise/raftlog/contract/sealed-log.ts'
import { decideCluster } from '../../state/cluster-decider.ts'
import type { ClusterCommand } from '../../state/cluster-state.ts'
import { planRestore } from '../../state/incidents/incident-plans.ts'
import { encodePlainData } from '../../state/log/plain-data.ts'
import { openStore } from '../../state/store.ts'

/**
 * Writes the first entry after a restore or an accepted rollback, to a log that has no open store. The commands in
 * `more` go into the same entry.
 *
 * @returns the steps that are left for the operator.
 */
export async function recordRestore(
  log: SealedLog,
  now: number,
  ...more: readonly ClusterCommand[]
): Promise<readonly RadiusStep[]> {
  const { state } = await openStore(log)
  const { commands, steps } = planRestore(state(), now)
  await log.append([encodePlainData(decideCluster(state(), [...commands, ...more]))])
  return steps
}
