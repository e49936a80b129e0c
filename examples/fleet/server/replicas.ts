// A replica that crashes cannot evict its own node, so the other replicas do that.
//
// Each replica raises a counter in the table `replicas`, and watches the counters of the others. It counts its own
// successful checks, and does not compare times. So an outage of the database, in which nobody can write, evicts nobody.
import type { Fleet } from './blocks.ts'

export const REPLICA_CHECK_MS = 5000
const SILENT_CHECKS_UNTIL_EVICTION = 9

interface Observation {
  /** Undefined if the replica has crashed before it wrote its row. */
  readonly beats: string | undefined
  readonly silentChecks: number
}

/** Returns a function to call every `REPLICA_CHECK_MS`. */
export function createReplicaWatch({ ca, identity, database, log }: Fleet): () => Promise<void> {
  let observations = new Map<string, Observation>()

  function observe(nodeId: string, beats: string | undefined): Observation {
    const previous = observations.get(nodeId)
    const isSilent = previous !== undefined && previous.beats === beats
    return { beats, silentChecks: isSilent ? previous.silentChecks + 1 : 0 }
  }

  return async () => {
    await database.query(
      'INSERT INTO replicas VALUES ($1, 1) ON CONFLICT (node_id) DO UPDATE SET beats = replicas.beats + 1',
      [identity.nodeId],
    )
    const { rows } = await database.query<{ nodeId: string; beats: string }>(
      'SELECT node_id AS "nodeId", beats::text FROM replicas',
    )
    const beatsOf = new Map(rows.map(({ nodeId, beats }) => [nodeId, beats]))
    const nodes = await ca.nodes()
    const replicaIds = nodes.filter(({ role }) => role === 'manager').map(({ nodeId }) => nodeId)
    observations = new Map(replicaIds.map((nodeId) => [nodeId, observe(nodeId, beatsOf.get(nodeId))]))

    for (const [nodeId, { silentChecks }] of observations) {
      if (silentChecks < SILENT_CHECKS_UNTIL_EVICTION) continue
      await ca.evict(nodeId)
      log.warn({ nodeId }, 'evicted the node of a crashed replica')
    }

    const evictedIds = [...beatsOf.keys()].filter((nodeId) => !replicaIds.includes(nodeId))
    if (evictedIds.length > 0) await database.query('DELETE FROM replicas WHERE node_id = ANY($1)', [evictedIds])
  }
}
