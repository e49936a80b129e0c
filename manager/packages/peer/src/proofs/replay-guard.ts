import { ClusterError } from '@leastwise/contract'

// Limit: age of a proof. Beyond it: `PROOF_EXPIRED`.
export const PROOF_LIFETIME_MS = 60_000

/** The use of one proof. `madeAt` is in epoch milliseconds. */
export interface ProofUse {
  readonly nodeId: string
  readonly id: string
  readonly madeAt: number
}

/**
 * The limits on stored proof ids. Each node's ids are kept in two sets (generations). When the newer set is full, it
 * replaces the older one.
 */
export interface ProofIdStorageLimits {
  /** The maximum number of proof ids in one set of a node. */
  readonly share: number
  /** The lower limit that replaces `share` while all nodes together have at least `total` proof ids. */
  readonly leastShare: number
  readonly total: number
  /** How long an id is kept if there is room. */
  readonly lifetimeMs: number
}

const DEFAULT_REPLAY_LIMITS: ProofIdStorageLimits = {
  share: 10_000,
  leastShare: 32,
  total: 200_000,
  lifetimeMs: PROOF_LIFETIME_MS,
}

interface ProofIdBucket {
  readonly ids: Set<string>
  /** The creation time of the newest proof in this set. */
  newest: number
  /** When the last proof in this set was used, by the monotonic clock. */
  usedAt: number
}

/** The latest times of the proofs whose ids were dropped. */
type Forgotten = Pick<ProofIdBucket, 'newest' | 'usedAt'>

interface UsedProofIds {
  older: ProofIdBucket
  recent: ProofIdBucket
  forgotten: Forgotten
}

const latestOf = (one: Forgotten, other: Forgotten): Forgotten => ({
  newest: Math.max(one.newest, other.newest),
  usedAt: Math.max(one.usedAt, other.usedAt),
})

export const replayedProofError = (): ClusterError =>
  new ClusterError('PROOF_REPLAYED', 'the proof may have been used already; make one for each request')

const createProofIdBucket = (): ProofIdBucket => ({ ids: new Set(), newest: -Infinity, usedAt: -Infinity })

/** Remembers which proofs were used. */
export interface ReplayGuard {
  /**
   * Marks a proof as used. Times are epoch milliseconds.
   *
   * @throws ClusterError `PROOF_REPLAYED`
   */
  readonly take: (proof: ProofUse, now: number) => void
  /** Marks a proof as used, without a check. `usedAt` is by the monotonic clock. */
  readonly add: (proof: ProofUse, now: number, usedAt: number) => void
  /** Whether the id of the proof is in memory. */
  readonly has: (proof: ProofUse) => boolean
  /** The guard cannot tell whether a proof of the node from these times or earlier was used. */
  readonly forgottenOf: (nodeId: string) => Readonly<Forgotten>
  /** The number of ids in memory. */
  readonly size: () => number
}

/**
 * Creates a guard against replayed proofs. When the guard drops some of a node's proof ids, it stores the creation time
 * of the newest dropped proof. The guard then refuses all proofs that the node created up to that time. So no proof is
 * accepted twice, and a new proof is always accepted. A node that sends too many proofs causes only its own delayed
 * proofs to be refused.
 */
export function createReplayGuard(limits: Partial<ProofIdStorageLimits> = {}): ReplayGuard {
  const { share, leastShare, total, lifetimeMs } = { ...DEFAULT_REPLAY_LIMITS, ...limits }
  const nodes = new Map<string, UsedProofIds>()
  let size = 0
  let sweptAt = -Infinity
  /**
   * The creation time of the newest proof of all nodes that were deleted from `nodes`. A node without an entry cannot
   * use a proof from that time or earlier. This matters only if the clock is set back.
   */
  let forgotten: Forgotten = { newest: -Infinity, usedAt: -Infinity }

  const rotate = (used: UsedProofIds): void => {
    size -= used.older.ids.size
    used.forgotten = latestOf(used.forgotten, used.older)
    used.older = used.recent
    used.recent = createProofIdBucket()
  }
  const sweep = (now: number, monotonic: number): void => {
    sweptAt = monotonic
    const isExpired = ({ newest, usedAt }: Forgotten): boolean =>
      newest < now - lifetimeMs && usedAt < monotonic - lifetimeMs
    for (const [nodeId, used] of nodes) {
      if (isExpired(used.older)) rotate(used)
      if (![used.older, used.recent, used.forgotten].every(isExpired)) continue
      rotate(used)
      forgotten = latestOf(forgotten, used.forgotten)
      nodes.delete(nodeId)
    }
  }
  const forgottenOf: ReplayGuard['forgottenOf'] = (nodeId) => nodes.get(nodeId)?.forgotten ?? forgotten
  const has: ReplayGuard['has'] = ({ nodeId, id }) => {
    const used = nodes.get(nodeId)
    return used !== undefined && (used.recent.ids.has(id) || used.older.ids.has(id))
  }
  const add: ReplayGuard['add'] = ({ nodeId, id, madeAt }, now, usedAt) => {
    if (Math.abs(usedAt - sweptAt) >= lifetimeMs / 2) sweep(now, usedAt)
    const used = nodes.get(nodeId) ?? { older: createProofIdBucket(), recent: createProofIdBucket(), forgotten }
    if (used.recent.ids.size >= (size < total ? share : leastShare)) rotate(used)
    used.recent.ids.add(id)
    used.recent.newest = Math.max(used.recent.newest, madeAt)
    used.recent.usedAt = Math.max(used.recent.usedAt, usedAt)
    size += 1
    nodes.set(nodeId, used)
  }

  return {
    size: () => size,
    forgottenOf,
    has,
    add,
    take: (proof, now) => {
      if (proof.madeAt <= forgottenOf(proof.nodeId).newest || has(proof)) throw replayedProofError()
      add(proof, now, now)
    },
  }
}
