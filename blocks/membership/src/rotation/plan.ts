import { NUMBER, OBJECT, optional, type Rules, readPureOptions } from '@leastwise/base'
import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { LIST } from '@leastwise/identity/helpers/rules.ts'
import { mayVouchForRoots } from './check-target.ts'
import type { FoundedAuthority } from './founded.ts'
import type { RotationMember } from './members-behind.ts'
import { DEFAULT_ROTATION_POLICY, type RotationPolicy } from './policy.ts'
import { asksNodes } from './progress.ts'
import type { IssuingLoad } from './rotation-messages.ts'
import type { RotationPhase } from './rotation-state.ts'
import { areTooMany, evictionDeadline, type Straggler, stragglersOf } from './stragglers.ts'

/** Options of {@link planRotation}. */
export interface PlanOptions {
  readonly members: readonly RotationMember[]
  readonly load: IssuingLoad
  /** The current time in epoch milliseconds. */
  readonly now: number
  /** The policy to assume if no rotation is planned yet. The default is {@link DEFAULT_ROTATION_POLICY}. */
  readonly policy?: RotationPolicy
  /** Whether the external CA that has to sign has answered its dry run. Leave it out if there is no external CA. */
  readonly externalAuthority?: { readonly reachable: boolean }
}

const PLAN_OPTIONS: Rules<PlanOptions> = {
  members: LIST,
  load: OBJECT,
  now: NUMBER,
  policy: optional(OBJECT),
  externalAuthority: optional(OBJECT),
}

/**
 * A condition that delays or prevents a root rotation.
 *
 * - `dead-nodes`: Some members have no session. If the policy is to wait, the rotation ends only when they reconnect or
 *   are removed.
 * - `external-ca-unreachable`: Nothing can be issued or cross-signed.
 * - `root-key-elsewhere`: The current root's key is not stored in the cluster, so its holder must cross-sign the new
 *   root.
 * - `root-vouches-for-none`: The current root cannot cross-sign, because it allows no CA below it or has name
 *   constraints.
 * - `root-ends-soon`: The current root expires before new node certificates would.
 * - `bridge-pending`: Some nodes may still trust only an earlier root. Two more rotations would make their chains too
 *   long.
 * - `too-many-stragglers`: The deadline has passed, but more nodes have not renewed than the policy allows to evict.
 */
export type RotationBlockerCode =
  | 'dead-nodes'
  | 'external-ca-unreachable'
  | 'root-key-elsewhere'
  | 'root-vouches-for-none'
  | 'root-ends-soon'
  | 'bridge-pending'
  | 'too-many-stragglers'

/** A condition that delays or prevents a root rotation, with the affected nodes. */
export interface RotationBlocker {
  readonly code: RotationBlockerCode
  /**
   * Whether the condition prevents the rotation from starting or ending. Otherwise it only makes the rotation slower or
   * riskier.
   */
  readonly fatal: boolean
  readonly nodes: readonly string[]
  /** The time at which the condition ends by itself, in epoch milliseconds. `null` if that is unknown. */
  readonly until: number | null
}

/** The forecast or the progress of a root rotation: affected nodes, speed, remaining time and obstacles. */
export interface RotationPlan {
  readonly phase: RotationPhase | 'idle'
  /** The total number of members that need a certificate from the target root. */
  readonly affected: number
  readonly converged: number
  readonly remaining: number
  /** The number of nodes that may currently renew at the same time. */
  readonly window: number
  /**
   * The nodes that renew per second. It is measured since the first request, or else estimated from the window and the
   * current load.
   */
  readonly pacePerSecond: number
  /**
   * Milliseconds until all nodes have moved to the new root or are evicted. `null` if that depends on unreachable
   * nodes.
   */
  readonly etaMs: number | null
  readonly stragglers: readonly Straggler[]
  readonly blockers: readonly RotationBlocker[]
  /**
   * The effect of `abort-rotation` now. `free`: nothing has to be undone. `reverts`: nodes have to renew again under
   * the old root. `too-late`: the rotation can no longer be aborted.
   */
  readonly abort: 'free' | 'reverts' | 'too-late'
}

/**
 * The shortest time to ask a node, renew it and see it again, in milliseconds. A node waits up to half a second before
 * its request.
 */
const ROUND_TRIP_MS = 1000

/** The measured speed is used only after this many nodes have renewed. */
const MIN_MEASURED = 10

/**
 * Computes the forecast or the progress of a root rotation: how many nodes are affected, how long it will take, and
 * what delays it. It changes nothing.
 */
export function planRotation(state: FoundedAuthority, options: PlanOptions): RotationPlan {
  const checked = readPureOptions('planRotation', options, PLAN_OPTIONS)
  const { members, now } = checked
  const { rotation } = state
  const policy = rotation?.policy ?? checked.policy ?? DEFAULT_ROTATION_POLICY
  const stragglers = stragglersOf(state, members, now)
  const asking = rotation !== null && asksNodes(rotation)
  const over = rotation?.phase === 'finishing'
  const remaining = asking ? stragglers.length : over ? 0 : members.length
  const window = asking ? rotation.window : policy.startWindow
  const perMs = paceOf(state, window, checked)
  // A member that has not renewed and is unreachable always has the reason `offline`.
  const dead = asking ? stragglers.filter(({ reason }) => reason === 'offline') : over ? [] : members.filter(isAway)
  return {
    phase: rotation?.phase ?? 'idle',
    affected: members.length,
    converged: over ? members.length : asking ? members.length - remaining : 0,
    remaining,
    window,
    pacePerSecond: perMs * 1000,
    etaMs: etaOf(state, policy, { remaining: remaining - dead.length, dead: dead.length, perMs, now }),
    stragglers,
    blockers: blockersOf(
      state,
      policy,
      dead.map(({ nodeId }) => nodeId),
      checked,
    ),
    abort: rotation?.hasReissued !== true ? 'free' : over ? 'too-late' : 'reverts',
  }
}

const isAway = ({ reachable }: RotationMember): boolean => !reachable

function paceOf(state: FoundedAuthority, window: number, { load, now }: PlanOptions): number {
  const { rotation } = state
  const since = rotation?.reissuingSince ?? null
  if (rotation !== null && since !== null && now > since && rotation.converged >= MIN_MEASURED)
    return rotation.converged / (now - since)
  return window / Math.max(ROUND_TRIP_MS, load.issueLatencyMs)
}

function etaOf(
  { rotation }: FoundedAuthority,
  policy: RotationPolicy,
  { remaining, dead, perMs, now }: { remaining: number; dead: number; perMs: number; now: number },
): number | null {
  const live = Math.ceil(remaining / perMs)
  if (dead === 0) return live
  if (policy.stragglers.mode === 'wait') return null
  const deadline = rotation === null ? null : evictionDeadline(rotation)
  return Math.max(live, deadline === null ? policy.stragglers.afterMs : Math.max(0, deadline - now))
}

function blockersOf(
  state: FoundedAuthority,
  policy: RotationPolicy,
  dead: readonly string[],
  { members, now, externalAuthority }: PlanOptions,
): readonly RotationBlocker[] {
  const blockers: RotationBlocker[] = []
  const add = (code: RotationBlockerCode, fatal: boolean, more: Partial<RotationBlocker> = {}): void => {
    blockers.push({ code, fatal, nodes: [], until: null, ...more })
  }
  const { rotation, roots, lifetimeMs } = state
  const deadline = rotation === null ? null : evictionDeadline(rotation)
  if (dead.length > 0) add('dead-nodes', policy.stragglers.mode === 'wait', { nodes: dead, until: deadline })
  if (externalAuthority?.reachable === false) add('external-ca-unreachable', true)
  if (roots[0].privateKey === null && (rotation?.target ?? null) === null)
    add('root-key-elsewhere', externalAuthority === undefined)
  const current = parseCertificate(roots[0].certificate)
  if (!mayVouchForRoots(current)) add('root-vouches-for-none', true)
  if (current.notAfter - now < lifetimeMs) add('root-ends-soon', false)
  const bridges = state.bridges.filter(({ until }) => until > now)
  if (bridges.length > 0)
    add('bridge-pending', bridges.length > 1, { until: Math.max(...bridges.map(({ until }) => until)) })
  if (deadline !== null && now >= deadline) {
    const behind = stragglersOf(state, members, now).map(({ nodeId }) => nodeId)
    if (areTooMany(behind.length, members.length, policy)) add('too-many-stragglers', true, { nodes: behind })
  }
  return blockers
}
