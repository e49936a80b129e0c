import type { KeyValueStore } from '@leastwise/raftlog-etcd'
import { replicaKeyRange } from '../replicas/rows.ts'
import { PRESENCE_TTL_MS } from '../shared/presence-limits.ts'
import type { KeyTable } from './key-table.ts'
import type { RecordFollower } from './record-follower.ts'
import type { Plan, RecordWriter } from './record-writer.ts'

/**
 * Each record renews all leases of its writer, and the others add this time to a lease. So the manager's test write,
 * which comes every 5 seconds, is all that a quiet process appends.
 */
const HEARTBEAT_MS = 6000
/** With a long `pollMs`, each poll appends the heartbeat. A poll may be this late. */
const POLL_DELAY_MS = 1000
const AWAITED_RANGES = [replicaKeyRange('turns'), replicaKeyRange('asks')]

/**
 * Returns the leases of the rows with which one process waits for another: tickets for a turn to write, and requests for
 * the output of a task. `pollMs` does not apply while there are such rows.
 */
export const awaitedLeasesOf = (table: KeyTable): ReadonlySet<number> =>
  new Set(AWAITED_RANGES.flatMap((range) => table.select(range).map(({ lease }) => lease)))

export interface Leases {
  readonly grant: (ttlMs: number, signal: AbortSignal) => ReturnType<KeyValueStore['grantLease']>
  readonly keep: (lease: bigint, signal: AbortSignal) => Promise<number>
  /** Returns the steps that end the expired leases, or null. */
  readonly planEnds: Plan
  /** Whether this process has a lease, and has to append a heartbeat within this time. */
  readonly isHeartbeatDueIn: (ms: number) => boolean
}

/**
 * No clocks are compared: any process ends a lease when it has seen no record of the owner for too long. A process with
 * rare heartbeats states longer leases, so the processes of one store may have different values of `pollMs`.
 */
export function createLeases(copy: RecordFollower, writer: RecordWriter, now: () => number, pollMs: number): Leases {
  const extraMs = Math.max(0, pollMs + POLL_DELAY_MS - HEARTBEAT_MS)
  /** The last renewal of each lease of this process. A lease that its holder has abandoned expires too. */
  const keptAt = new Map<number, number>()
  const isDueIn = (ms: number): boolean =>
    now() + ms - writer.provenAt() > HEARTBEAT_MS + (awaitedLeasesOf(copy.table).size > 0 ? 0 : extraMs)
  return {
    grant: async (wantedMs, signal) => {
      const ttlMs = Math.ceil(wantedMs / 1000) * 1000
      let id = 0
      await writer.write(
        ({ revision }) => [{ kind: 'lease', id: (id = revision + 1), owner: writer.id, ttlMs: ttlMs + extraMs }],
        signal,
      )
      return { lease: BigInt(id), ttlMs }
    },
    keep: async (lease, signal) => {
      const id = Number(lease)
      if (copy.table.leases.has(id)) keptAt.set(id, now())
      const isDue = ({ leases }: KeyTable): boolean => leases.has(id) && isDueIn(0)
      if (isDue(copy.table)) await writer.write((table) => (isDue(table) ? [] : null), signal, -Infinity)
      return (copy.table.leases.get(id)?.ttlMs ?? extraMs) - extraMs
    },
    planEnds: (table) => {
      const [{ leases }, awaited] = [table, awaitedLeasesOf(table)]
      for (const id of keptAt.keys()) if (!leases.has(id)) keptAt.delete(id)
      for (const { id, owner } of leases.values()) if (owner === writer.id && !keptAt.has(id)) keptAt.set(id, now())
      const expired = [...leases.values()].filter(({ id, ttlMs }) => {
        const silentMs = now() - (keptAt.get(id) ?? copy.heardAt.get(id) ?? now())
        return silentMs > (awaited.has(id) ? Math.min(ttlMs, PRESENCE_TTL_MS) : ttlMs) + HEARTBEAT_MS
      })
      return expired.length === 0 ? null : expired.map(({ id }) => ({ kind: 'end', id }))
    },
    isHeartbeatDueIn: (ms) => [...copy.table.leases.values()].some(({ owner }) => owner === writer.id) && isDueIn(ms),
  }
}
