import { ClusterError } from '@leastwise/contract'
import { evictionOf, isEvicted } from '@leastwise/membership/membership/membership-state.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { buildUnknownEvictionCommand, lostCertificatesEndOf } from '../../state/nodes/eviction-commands.ts'
import type { PresenceTracker } from '../../state/nodes/presence-tracker.ts'
import { REMOVAL_REASONS } from '../../state/nodes/removal-kinds.ts'
import { lastRestoreTimeOf } from '../../state/restores/last-restore.ts'
import { reportTimeOf, restoreWarningEndOf } from '../../state/restores/restore-marks.ts'
import { isKnownId } from './judge-lists.ts'
import { buildReusedTokenCommands, withSuspensionRecord } from './suspension.ts'

const WHOLE_ID = /^[0-9a-z]{25}$/

/** An operator's `node rm`. */
export interface RemovalRequest {
  readonly id: string
  readonly force: boolean
  readonly now: number
}

type Presence = Pick<PresenceTracker, 'fleet' | 'startedAt'>

/** Whether a restore may have lost this node, or the nodes have already reported its removal. */
export function mayBeLostNode(state: ClusterState, { id, force, now }: RemovalRequest): boolean {
  if (!WHOLE_ID.test(id) || (!force && now > lostCertificatesEndOf(state)) || isKnownId(state, id)) return false
  return (evictionOf(state.membership, id)?.reason ?? REMOVAL_REASONS.learnt) === REMOVAL_REASONS.learnt
}

const isHeardOf = (state: ClusterState, { fleet }: Presence, id: string): boolean =>
  isEvicted(state.membership, id) ||
  reportTimeOf(state, id) > 0 ||
  [...fleet.removed()].includes(id) ||
  fleet.waiting().some(({ nodeId }) => nodeId === id)

/**
 * Returns the commands that evict an id that the log lacks, and end the tokens that its machine may have.
 *
 * @throws ClusterError `NOT_FOUND` if the id is probably mistyped, and its removal would harm other machines.
 */
export function buildLostNodeRemovalCommands(
  state: ClusterState,
  presence: Presence,
  { id, force, now }: RemovalRequest,
): readonly ClusterCommand[] {
  // A detected rollback is recorded some time after the start with the older log.
  const tokens = buildReusedTokenCommands(state, Math.min(lastRestoreTimeOf(state), presence.startedAt), now)
  if (!force && tokens.length > 0 && restoreWarningEndOf(state, now) === null && !isHeardOf(state, presence, id))
    throw new ClusterError(
      'NOT_FOUND',
      'no node has this id; check it. If a restore has lost this node, add --force, or force: true. That also revokes the tokens for one use from before the restore, and suspends the workers that have used one since',
    )
  return [...withSuspensionRecord(tokens, now), buildUnknownEvictionCommand(state, id, REMOVAL_REASONS.byOperator, now)]
}
