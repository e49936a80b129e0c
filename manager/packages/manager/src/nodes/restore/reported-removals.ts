import { evictNode } from '@leastwise/contract'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { buildEvictionCommands, buildUnknownEvictionCommand } from '../../state/nodes/eviction-commands.ts'
import type { PresenceTracker } from '../../state/nodes/presence-tracker.ts'
import { REMOVAL_REASONS, withSparedTokens } from '../../state/nodes/removal-kinds.ts'
import { buildAuditCommand } from '../../state/parts/audit-trail.ts'
import {
  buildReportMarks,
  dismissalTimeOf,
  LIST_PRECISION_MS,
  reportTimeOf,
  suspensionTimeOf,
} from '../../state/restores/restore-marks.ts'
import { listMarks, pruneTimeOf } from '../../state/restores/stored-marks.ts'
import { buildSuspensionCommands, isSuspended } from '../approval-reason.ts'
import { isKnownId, isUnremoved, type RemovalReport } from './judge-lists.ts'
import { buildReusedTokenCommands, withSuspensionRecord } from './suspension.ts'

// Limit: marks of restores, up to which the reported removal of an unknown id is stored.
// Beyond it: it is kept until a restart.
const MAX_MARKS = 20_000

/** The removal of a manager or an operator has further effects, so an operator decides on it. */
const mayRemove = (state: ClusterState, id: string): boolean =>
  nodeOf(state.membership, id)?.role === 'worker' || !isKnownId(state, id)

export const mayStoreReport = (state: ClusterState, id: string): boolean =>
  isKnownId(state, id) || state.restoreChecks.size < MAX_MARKS

/** Returns what a report still changes in this state. It acts once, so that it does not undo an operator's approval. */
export function remainingActionOf(state: ClusterState, report: RemovalReport, now: number) {
  const { nodeId: id, action } = report
  if (!isUnremoved(state, id, now)) return null
  // A pruned mark may have stood for the report too.
  const isCovered = (markedAt: number): boolean => Math.max(markedAt, pruneTimeOf(state)) >= report.at
  if (action === 'name' || action === 'watch' || !mayRemove(state, id))
    return isCovered(reportTimeOf(state, id)) ? null : 'name'
  if (!isCovered(suspensionTimeOf(state, id))) return action
  const isApproved = isKnownId(state, id) && !isSuspended(state, id)
  return action === 'evict' && !isApproved ? action : null
}

function buildLearntEvictionCommands(
  state: ClusterState,
  { nodeId, sparesTokens }: RemovalReport,
  now: number,
): readonly ClusterCommand[] {
  const commands = isKnownId(state, nodeId)
    ? buildEvictionCommands(state, nodeId, REMOVAL_REASONS.learnt, now)
    : [buildUnknownEvictionCommand(state, nodeId, REMOVAL_REASONS.learnt, now)]
  return sparesTokens === true ? withSparedTokens(commands) : commands
}

/** Returns the commands for these reports, with their audit records. */
export function buildReportCommands(
  state: ClusterState,
  reports: readonly RemovalReport[],
  now: number,
): readonly ClusterCommand[] {
  const [evicted = [], suspended = [], named = []] = ['evict', 'suspend', 'name'].map((action) =>
    reports.filter((one) => remainingActionOf(state, one, now) === action),
  )
  const unknownAt = [...evicted, ...suspended].flatMap(({ nodeId, at, sparesTokens }) =>
    sparesTokens === true || isKnownId(state, nodeId) ? [] : at,
  )
  const suspensions = [
    ...(unknownAt.length === 0 ? [] : buildReusedTokenCommands(state, Math.max(...unknownAt) + LIST_PRECISION_MS, now)),
    ...suspended
      .filter(({ nodeId }) => isKnownId(state, nodeId) || mayStoreReport(state, nodeId))
      .flatMap(({ nodeId, at }) => buildSuspensionCommands(state, nodeId, now, at)),
  ]
  const evictions = evicted.flatMap((report) => buildLearntEvictionCommands(state, report, now))
  return [
    ...withSuspensionRecord(suspensions, now),
    ...(evictions.length === 0 ? [] : [...evictions, buildAuditCommand({ kind: 'manager' }, evictNode.path, now)]),
    ...named
      .filter(({ nodeId }) => mayStoreReport(state, nodeId))
      .flatMap(({ nodeId }) => buildReportMarks(state, nodeId, now)),
  ]
}

/** Returns the reported ids that the log could not take. These nodes cannot return, and cannot be approved. */
export const findUnstoredRemovals = (
  state: ClusterState,
  { fleet }: Pick<PresenceTracker, 'fleet'>,
): ReadonlySet<string> => new Set([...fleet.removed()].filter((id) => reportTimeOf(state, id) === 0))

/** Lists the ids that nodes have reported as removed, and that are left for an operator. */
export function listReportedRemovals(
  state: ClusterState,
  presence: Pick<PresenceTracker, 'fleet'>,
  now: number,
): readonly string[] {
  const isOpen = (id: string, at: number): boolean =>
    isKnownId(state, id) && suspensionTimeOf(state, id) >= at
      ? isSuspended(state, id)
      : isSuspended(state, id) || at > dismissalTimeOf(state)
  const stored = listMarks(state).flatMap((one) =>
    one.kind === 'reported' && isOpen(one.nodeId, one.at) ? one.nodeId : [],
  )
  return [...stored.sort(), ...findUnstoredRemovals(state, presence)].filter((id) => isUnremoved(state, id, now))
}
