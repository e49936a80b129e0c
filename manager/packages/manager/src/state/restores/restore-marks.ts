import type { ClusterCommand, ClusterState } from '../cluster-state.ts'
import { listAuditRecords } from '../parts/audit-trail.ts'
import { lastRestoreTimeOf } from './last-restore.ts'
import type { Mark } from './mark-codec.ts'
import { buildMarkCommands, listMarks, type Marks, markTimeOf } from './stored-marks.ts'

// Limit: the warning `restored`. Beyond it: it ends by itself.
const WARNING_MS = 604_800_000
/** Each eviction moves the time in a list's number by a sixteenth of a millisecond. */
const EPOCH_DRIFT_MS = 1000
/** An eviction list cuts its times to whole seconds. */
export const LIST_PRECISION_MS = 1000

/** Returns the marks for the first entry after a restore. Only an operator can announce one. */
export function buildRestoreMarks(state: ClusterState, now: number, isAnnounced: boolean): readonly ClusterCommand[] {
  const epoch = lastRestoreTimeOf(state)
  const newest = [...listAuditRecords(state.audit, state.audit.next - 2)].at(-1)?.at ?? 0
  return [
    ...(epoch === 0 ? [] : buildMarkCommands(state, { kind: 'epoch', restoredAt: epoch }, now)),
    ...(isAnnounced ? buildMarkCommands(state, { kind: 'lost from' }, Math.min(newest, now)) : []),
    ...(isAnnounced ? buildMarkCommands(state, { kind: 'lost until' }, now) : []),
  ]
}

/** Whether the last announced restore has lost this time of a list. */
export const coversAnnouncedLoss = (state: Marks, at: number): boolean =>
  at + LIST_PRECISION_MS > markTimeOf(state, { kind: 'lost from' }) && at <= markTimeOf(state, { kind: 'lost until' })

/**
 * Whether this log has had the restore whose time is in the number of a list. A copy that was restored elsewhere signs
 * its lists with the time of that restore.
 */
export const isOwnEpoch = (state: ClusterState, epoch: number): boolean =>
  [
    0,
    lastRestoreTimeOf(state),
    ...listMarks(state).flatMap((one) => (one.kind === 'epoch' ? one.restoredAt : [])),
  ].some((own) => Math.abs(own - epoch) < EPOCH_DRIFT_MS)

/** Returns a time for a mark that has to count as later than the last restore, also if the clock was set back. */
export function timeAfterRestore(state: ClusterState, now: number): number {
  const restoredAt = lastRestoreTimeOf(state)
  return now >= restoredAt ? now : restoredAt + EPOCH_DRIFT_MS
}

export const isMarkedSinceRestore = (state: ClusterState, mark: Mark): boolean =>
  markTimeOf(state, mark) >= Math.max(1, lastRestoreTimeOf(state))

export const isRecentlyRestored = (state: ClusterState, now: number): boolean =>
  now < lastRestoreTimeOf(state) + WARNING_MS

/** Returns when the warning about the last restore ends, or null if there is none. */
export const restoreWarningEndOf = (state: ClusterState, now: number): number | null =>
  isRecentlyRestored(state, now) && !isMarkedSinceRestore(state, { kind: 'dismissed' })
    ? lastRestoreTimeOf(state) + WARNING_MS
    : null

/** Returns when an operator has last dismissed a restore, or 0. */
export const dismissalTimeOf = (state: Marks): number => markTimeOf(state, { kind: 'dismissed' })

export const buildDismissalMarks = (state: ClusterState, now: number): readonly ClusterCommand[] =>
  buildMarkCommands(state, { kind: 'dismissed' }, timeAfterRestore(state, now))

/** Returns the mark that ends the adoption of copies for a node or a service; none if the log was never restored. */
export function buildAdoptionEndMarks(
  state: ClusterState,
  mark: Extract<Mark, { readonly kind: 'node' | 'service' }>,
  now: number,
): readonly ClusterCommand[] {
  const restoredAt = lastRestoreTimeOf(state)
  return restoredAt === 0 ? [] : buildMarkCommands(state, mark, Math.max(now, restoredAt))
}

/** Returns when nodes have last reported the removal of this id, or 0. */
export const reportTimeOf = (state: Marks, nodeId: string): number => markTimeOf(state, { kind: 'reported', nodeId })

/** Returns when the manager has last suspended this id, or 0. The time stays after an approval. */
export const suspensionTimeOf = (state: Marks, nodeId: string): number =>
  markTimeOf(state, { kind: 'suspended', nodeId })

export const buildReportMarks = (state: ClusterState, nodeId: string, now: number): readonly ClusterCommand[] =>
  buildMarkCommands(state, { kind: 'reported', nodeId }, now)

export const buildSuspensionMarks = (
  state: ClusterState,
  nodeId: string,
  now: number,
  removedAt = now,
): readonly ClusterCommand[] => [
  ...buildReportMarks(state, nodeId, now),
  ...buildMarkCommands(state, { kind: 'suspended', nodeId }, Math.max(now, removedAt)),
]
