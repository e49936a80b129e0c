import { valuesOfMap } from '@leastwise/base'
import { DEFAULT_STOP_GRACE_MS } from '@leastwise/contract'
import { changedNodes, listNodes, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { NodeRecord } from '@leastwise/membership/membership/node-record.ts'
import { recoveryClaimOf } from '@leastwise/membership/recovery/recoveries.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import type { PresenceTracker } from '../../state/nodes/presence-tracker.ts'
import { type Absence, absenceOf } from '../../state/parts/absences.ts'
import { joinRuleNodeOf } from '../../state/parts/identity/join-rules.ts'
import { isStoppingForWorkerShutdown, tasksOnNode } from '../../state/parts/tasks/task-records.ts'
import { isOutageSuspected, wasLostBeforeLastJoin } from './suspect-outage.ts'

/**
 * The interval at which the length of a node's absence is written to the log. If all managers restart, the recorded
 * absence is too short by at most this interval.
 */
const ABSENCE_SAVE_INTERVAL_MS = 3_600_000
/**
 * After a start or an outage, a manager gives every node this long to reconnect, or the node's `removeAfterMs` if that
 * is shorter.
 */
const RECONNECT_GRACE_MS = 600_000
/**
 * How long to wait for a node whose certificate has expired, and which gets no session until it renews. Docker
 * engines retry a failed renewal up to an hour later.
 */
const EXPIRED_NODE_RECOVERY_WAIT_MS = 3_600_000 + RECONNECT_GRACE_MS
/**
 * A suspected network outage delays the removal of nodes by at most this time. The limit is needed because all nodes
 * may really have stopped.
 */
// Limit: delay of removals while all nodes seem to be cut off, or an expired node waits for the signer.
// Beyond it: their time away counts again.
const MAX_REMOVAL_DELAY_IN_OUTAGE_MS = 86_400_000
/** A node whose certificate expired in a long outage may wait this long for an operator's approval. */
const APPROVAL_WAIT_MS = 7 * 86_400_000

/** Measures how long one temporary node has been disconnected. */
interface AbsenceCounter {
  awayMs: number
  /** The time since the last outage that may have kept the node from reconnecting. */
  undisturbedMs: number
  /**
   * The time of the last contact with the node, as read at the previous check. A change shows that the node had a
   * session between two checks.
   */
  heardAt: number | null
  /**
   * `manager` is the other manager that last reported the node as connected. `silentMs` is the time since that
   * manager's last report.
   */
  manager: string | null
  silentMs: number
  /**
   * False until the first check. The first check adds no absence time, because the time of the disconnection is
   * unknown.
   */
  isCounting: boolean
}

/** The changes that must be written to the log after a check. */
export interface AbsenceChanges {
  /** The nodes that have been disconnected for their `removeAfterMs`, and must be removed. */
  readonly due: readonly string[]
  readonly toSave: readonly Absence[]
  /** The connected nodes that the log still lists as absent. */
  readonly returned: readonly string[]
}

/** Measures how long each temporary node has been disconnected. The caller passes the elapsed time. */
export interface AbsenceCounters {
  /** Applies the changes of the membership. Returns the number of temporary nodes. */
  readonly follow: (state: ClusterState, now: number) => number
  /**
   * Adds elapsed time to the absences. Pass only time during which this manager was running and knew which nodes were
   * connected to the other managers.
   */
  readonly count: (state: ClusterState, passedMs: number, now: number) => AbsenceChanges
  /** Records that this manager was not working normally. The nodes then get time to reconnect. */
  readonly interrupt: () => void
  /** Whether there was no contact with the node since the last check. */
  readonly isStillAway: (nodeId: string) => boolean
}

/**
 * Returns the longest grace period of a node's tasks. A stopping worker appears as disconnected during the grace period
 * of its tasks.
 */
function longestStopGraceOnNode({ tasks }: ClusterState, nodeId: string): number {
  let graceMs = 0
  for (const task of valuesOfMap(tasksOnNode(tasks, nodeId)))
    if (isStoppingForWorkerShutdown(task)) graceMs = Math.max(graceMs, task.stopGraceMs ?? DEFAULT_STOP_GRACE_MS)
  return graceMs
}

/**
 * An expired node gets no session until its request is signed. So an outage of the signer is not its absence. A node of
 * a join rule never returns after its expiry.
 */
function waitsForSigner({ membership, joinRules }: ClusterState, nodeId: string, now: number): boolean {
  const node = nodeOf(membership, nodeId)
  if (node?.status !== 'renew' || joinRuleNodeOf(joinRules, nodeId) !== null) return false
  const expiredForMs = now - (node.notAfter ?? now)
  return expiredForMs > 0 && expiredForMs < MAX_REMOVAL_DELAY_IN_OUTAGE_MS
}

export function createAbsenceCounters(
  presence: Pick<PresenceTracker, 'get' | 'isReporting' | 'managerOf' | 'seen'>,
  first: ClusterState,
  startedAt: number,
  hasUrl: boolean,
): AbsenceCounters {
  const workers = new Map<string, NodeRecord>()
  const counts = new Map<string, AbsenceCounter>()
  let known = first
  let joinedAt = -Infinity
  let doubtedMs = 0
  const track = (nodeId: string, node: NodeRecord | null): void => {
    if (node?.role === 'worker') workers.set(nodeId, node)
    else workers.delete(nodeId)
    if (node?.role !== 'worker' || node.removeAfterMs === undefined) counts.delete(nodeId)
    else if (!counts.has(nodeId))
      counts.set(nodeId, { awayMs: 0, undisturbedMs: 0, heardAt: null, manager: null, silentMs: 0, isCounting: false })
  }
  for (const node of listNodes(first.membership)) track(node.nodeId, node)
  const atStart = new Set(workers.keys())
  const start = { at: startedAt, has: (nodeId: string): boolean => atStart.has(nodeId) }

  /** Returns how much of the elapsed time counts as absence of the node. */
  const countedFor = (nodeId: string, count: AbsenceCounter, passedMs: number): number => {
    // `count.manager` is cleared only when that manager sends reports. A manager that sends no reports may be unable to
    // reach the log, but may still serve the node.
    if (count.manager !== null && presence.isReporting(count.manager)) count.manager = null
    const { heardAt } = presence.seen(nodeId)
    if (!count.isCounting || heardAt !== count.heardAt) {
      Object.assign(count, { awayMs: 0, heardAt, silentMs: 0, isCounting: true })
      return 0
    }
    if (count.manager === null || count.silentMs >= MAX_REMOVAL_DELAY_IN_OUTAGE_MS) return passedMs
    count.silentMs += passedMs
    return 0
  }

  return {
    follow: (state, now) => {
      for (const nodeId of changedNodes(known.membership, state.membership)) {
        const node = nodeOf(state.membership, nodeId)
        if (node === null) atStart.delete(nodeId)
        else if (nodeOf(known.membership, nodeId) === null)
          joinedAt = Math.max(joinedAt, Math.min(node.admittedAt, now))
        track(nodeId, node)
      }
      known = state
      return counts.size
    },
    interrupt: () => {
      for (const count of counts.values()) count.undisturbedMs = 0
    },
    isStillAway: (nodeId) =>
      presence.get(nodeId) !== 'ready' && presence.seen(nodeId).heardAt === counts.get(nodeId)?.heardAt,
    count: (state, passedMs, now) => {
      const { absences, recoveries } = state
      const connectivity = { workers, absences, presence, start, joinedAt, hasUrl }
      const isSuspected = isOutageSuspected(connectivity)
      const isOutage = isSuspected && doubtedMs < MAX_REMOVAL_DELAY_IN_OUTAGE_MS
      doubtedMs = isSuspected ? doubtedMs + passedMs : 0
      const findings = { due: [] as string[], toSave: [] as Absence[], returned: [] as string[] }
      for (const [nodeId, count] of counts) {
        const isHeld = (isOutage && !wasLostBeforeLastJoin(connectivity, nodeId)) || waitsForSigner(state, nodeId, now)
        count.undisturbedMs = isHeld ? 0 : count.undisturbedMs + passedMs
        const saved = absenceOf(absences, nodeId)?.awayMs ?? null
        if (presence.get(nodeId) === 'ready') {
          // A connected node counts as returned, unless its recorded absence is 0. The value 0 means that the node has
          // announced that it is stopping. Such a node stays connected for a moment.
          if (saved !== null && saved > 0) findings.returned.push(nodeId)
          Object.assign(count, { awayMs: 0, manager: presence.managerOf(nodeId), isCounting: false })
          continue
        }
        if (saved !== null) count.manager = null
        const countedMs = countedFor(nodeId, count, isHeld ? 0 : passedMs)
        if (countedMs === 0) continue
        // Another manager, or an earlier run of this manager, may have recorded a longer absence.
        count.awayMs = Math.max(count.awayMs + countedMs, (saved ?? 0) + (count.awayMs === 0 ? countedMs : 0))
        const { removeAfterMs = Infinity, notAfter = null } = workers.get(nodeId) ?? {}
        const returnMs =
          notAfter !== null && notAfter < now
            ? EXPIRED_NODE_RECOVERY_WAIT_MS
            : Math.min(removeAfterMs, RECONNECT_GRACE_MS)
        const limitMs = Math.max(removeAfterMs, recoveryClaimOf(recoveries, nodeId) === null ? 0 : APPROVAL_WAIT_MS)
        // The first comparison is only an optimization: for most nodes it is false, so their tasks need not be read.
        const isOver = count.awayMs >= limitMs && count.awayMs >= limitMs + longestStopGraceOnNode(state, nodeId)
        if (isOver && count.undisturbedMs >= returnMs) findings.due.push(nodeId)
        else if (count.awayMs >= (saved ?? 0) + ABSENCE_SAVE_INTERVAL_MS)
          findings.toSave.push({ nodeId, awayMs: count.awayMs })
      }
      return findings
    },
  }
}
