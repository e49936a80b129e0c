import { ClusterError } from '../../errors.ts'

// Limit (Proofs of requests): age of a proof | $ | `PROOF_EXPIRED`
export const PROOF_LIFETIME_MS = 60_000

/** How many ids a generation holds before it replaces the older one. Each node has two generations. */
export interface ReplayLimits {
  /** For one node. */
  readonly share: number
  /** For one node, while all nodes together have more than `total` ids. */
  readonly leastShare: number
  readonly total: number
}

const LIMITS: ReplayLimits = { share: 10_000, leastShare: 32, total: 200_000 }

interface Generation {
  readonly ids: Set<string>
  /** The time of its newest proof. */
  newest: number
}

interface UsedProofs {
  older: Generation
  recent: Generation
  /** The time of the newest proof whose id was dropped. */
  forgotten: number
}

const createGeneration = (): Generation => ({ ids: new Set(), newest: -Infinity })

/** Remembers which proofs were used. */
export interface ReplayGuard {
  /**
   * Marks a proof as used. Times are epoch milliseconds.
   *
   * @throws ClusterError `PROOF_REPLAYED`
   */
  readonly take: (proof: { readonly nodeId: string; readonly id: string; readonly madeAt: number }, now: number) => void
  /** The number of ids in memory. */
  readonly size: () => number
}

/**
 * When ids of a node are dropped, its proofs up to their time are refused from then on. So no proof is taken twice, a
 * new proof is always taken, and a node that sends many proofs affects only its own delayed ones.
 */
export function createReplayGuard({ share, leastShare, total }: ReplayLimits = LIMITS): ReplayGuard {
  const nodes = new Map<string, UsedProofs>()
  let size = 0
  let sweptAt = -Infinity
  /** The time of the newest proof of any node that was dropped whole. It matters only if the clock is set back. */
  let forgotten = -Infinity

  const rotate = (used: UsedProofs): void => {
    size -= used.older.ids.size
    used.forgotten = Math.max(used.forgotten, used.older.newest)
    used.older = used.recent
    used.recent = createGeneration()
  }
  const sweep = (now: number): void => {
    sweptAt = now
    const expired = now - PROOF_LIFETIME_MS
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
    take: ({ nodeId, id, madeAt }, now) => {
      if (Math.abs(now - sweptAt) >= PROOF_LIFETIME_MS / 2) sweep(now)
      const used = nodes.get(nodeId) ?? { older: createGeneration(), recent: createGeneration(), forgotten }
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
