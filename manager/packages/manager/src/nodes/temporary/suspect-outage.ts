import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import type { PresenceTracker } from '../../state/nodes/presence-tracker.ts'
import { type Absences, absenceOf } from '../../state/parts/absences.ts'

/** Nodes count as disconnected by the same cause if their last contacts are within this time of each other. */
const SAME_OUTAGE_WINDOW_MS = 30_000

/** The connection data that a manager has about its workers. */
export interface WorkerConnectivity {
  readonly workers: ReadonlyMap<string, NodeRecord>
  readonly absences: Absences
  readonly presence: Pick<PresenceTracker, 'get' | 'seen'>
  /** `at` is the time at which this manager started. `has` tells whether a worker was a member at that time. */
  readonly start: { readonly at: number; readonly has: (nodeId: string) => boolean }
  /** The time of the most recent join of any node. A join shows that a manager was reachable. */
  readonly joinedAt: number
  /** Whether the nodes reach the manager at a URL, which usually belongs to a proxy. */
  readonly hasUrl: boolean
}

/** Returns the time at which a worker was lost: its last contact, or the start of this manager if that is later. */
const lostAt = ({ presence, start }: WorkerConnectivity, nodeId: string): number =>
  Math.max(presence.seen(nodeId).heardAt ?? -Infinity, start.has(nodeId) ? start.at : -Infinity)

/**
 * Whether another node has joined since this node was lost. The managers were reachable then, so a later outage does
 * not explain the absence of this node. Each pause between two short CI jobs looks like an outage.
 */
export const wasLostBeforeLastJoin = (connectivity: WorkerConnectivity, nodeId: string): boolean =>
  Math.max(lostAt(connectivity, nodeId), connectivity.workers.get(nodeId)?.admittedAt ?? 0) < connectivity.joinedAt

/**
 * Whether the managers seem to be unreachable for their nodes, for example because a proxy is down. An outage is
 * suspected if no worker is connected, the last workers disconnected together, and no node has joined since. Nodes that
 * announced their stop, or that were absent before, do not count.
 *
 * A single disconnected node is enough only if nodes connect through a URL. With a URL, the manager cannot distinguish
 * a stopped proxy from a killed node.
 */
export function isOutageSuspected(connectivity: WorkerConnectivity): boolean {
  const { workers, absences, presence, joinedAt, hasUrl } = connectivity
  for (const nodeId of workers.keys()) if (presence.get(nodeId) === 'ready') return false
  let last = -Infinity
  for (const nodeId of workers.keys()) last = Math.max(last, lostAt(connectivity, nodeId))
  if (last === -Infinity || joinedAt > last) return false
  const lost = [...workers.values()].filter(
    ({ nodeId }) =>
      lostAt(connectivity, nodeId) >= last - SAME_OUTAGE_WINDOW_MS && absenceOf(absences, nodeId) === null,
  )
  return (hasUrl || lost.length > 1) && lost.some(({ removeAfterMs }) => removeAfterMs !== undefined)
}
