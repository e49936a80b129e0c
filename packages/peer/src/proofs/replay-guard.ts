import { ClusterError } from '@leastwise/contract'

// Limit (Proofs of requests): age of a proof | $ | `PROOF_EXPIRED`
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
}

interface UsedProofIds {
  older: ProofIdBucket
  recent: ProofIdBucket
  /** The time of the newest proof whose id was dropped. */
  forgotten: number
}

const createProofIdBucket = (): ProofIdBucket => ({ ids: new Set(), newest: -Infinity })

/** Remembers which proofs were used. */
export interface ReplayGuard {
  /**
   * Marks a proof as used. Times are epoch milliseconds.
   *
   * @throws ClusterError `PROOF_REPLAYED`
   */
  readonly take: (proof: ProofUse, now: number) => void
  /** Whether ids from the time of this proof were dropped. The guard then cannot tell whether the proof was used. */
  readonly hasForgotten: (proof: ProofUse) => boolean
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
  let forgotten = -Infinity

  const rotate = (used: UsedProofIds): void => {
    size -= used.older.ids.size
    used.forgotten = Math.max(used.forgotten, used.older.newest)
    used.older = used.recent
    used.recent = createProofIdBucket()
  }
  const sweep = (now: number): void => {
    sweptAt = now
    const expired = now - lifetimeMs
    for (const [nodeId, used] of nodes) {
      if (used.older.newest < expired) rotate(used)
      if (Math.max(used.older.newest, used.recent.newest, used.forgotten) >= expired) continue
      rotate(used)
      forgotten = Math.max(forgotten, used.forgotten)
      nodes.delete(nodeId)
    }
  }

  return {
    size: () => size,
    hasForgotten: ({ nodeId, madeAt }) => madeAt <= (nodes.get(nodeId)?.forgotten ?? forgotten),
    take: ({ nodeId, id, madeAt }, now) => {
      if (Math.abs(now - sweptAt) >= lifetimeMs / 2) sweep(now)
      const used = nodes.get(nodeId) ?? { older: createProofIdBucket(), recent: createProofIdBucket(), forgotten }
      if (madeAt <= used.forgotten || used.recent.ids.has(id) || used.older.ids.has(id))
        throw new ClusterError('PROOF_REPLAYED', 'the proof may have been used already; make one for each request')
      if (used.recent.ids.size >= (size < total ? share : leastShare)) rotate(used)
      used.recent.ids.add(id)
      used.recent.newest = Math.max(used.recent.newest, madeAt)
      size += 1
      nodes.set(nodeId, used)
    },
  }
}
