import type { ServiceCopy, ServiceNode } from './plan-types.ts'

/** After this many failures on one node, a copy prefers every other node. */
const FAILURES_BEFORE_AVOIDING_NODE = 3

export const hasTask = ({ state }: ServiceCopy): boolean =>
  state === 'starting' || state === 'running' || state === 'stopping'

/** Whether a node could run a revision now, apart from its limit of tasks. */
export const canNodeRunRevision = (node: ServiceNode, revision: number): boolean =>
  node.state === 'ready' && node.isDrained !== true && node.revisions.includes(revision)

/** Compares two lists of numbers of the same length. The first difference decides. */
function compareRanks(a: readonly number[], b: readonly number[]): number {
  for (const [at, value] of a.entries()) if (value !== b[at]) return value - (b[at] ?? 0)
  return 0
}

/** Counts the copies of one service on each node, while a plan adds some. */
export interface Placement {
  /** Whether a node can take a copy of this revision now. */
  readonly hasNodeFor: (revision: number) => boolean
  /** Chooses and reserves a node. The result is `expected` if the copy should wait for a node that is about to come. */
  readonly place: (copy: Pick<ServiceCopy, 'failedOn' | 'nodeId' | 'revision'>) => ServiceNode | 'expected' | null
}

export function createPlacement(nodes: readonly ServiceNode[], copies: readonly ServiceCopy[]): Placement {
  const counts = new Map<string, number>()
  const added = new Map<string, number>()
  const increment = (map: Map<string, number>, id: string): void => {
    map.set(id, (map.get(id) ?? 0) + 1)
  }
  for (const copy of copies) if (hasTask(copy)) increment(counts, copy.nodeId)
  const accepts = (node: ServiceNode, revision: number): boolean =>
    canNodeRunRevision(node, revision) && (added.get(node.id) ?? 0) < (node.room ?? Infinity)
  return {
    hasNodeFor: (revision) => nodes.some((node) => accepts(node, revision)),
    place: ({ revision, nodeId, failedOn }) => {
      let best: { readonly node: ServiceNode; readonly rank: readonly number[] } | null = null
      for (const node of nodes) {
        const { id, tasks, isExpected = false } = node
        const isAccepted = accepts(node, revision)
        if (!isAccepted && !isExpected) continue
        const isAvoided = failedOn.filter((one) => one === id).length >= FAILURES_BEFORE_AVOIDING_NODE
        // The former node comes before a less busy one, because it has the files of the copy.
        const rank = [isAvoided, counts.get(id) ?? 0, !isAccepted, id !== nodeId, tasks + (added.get(id) ?? 0)].map(
          Number,
        )
        if (best === null || (compareRanks(rank, best.rank) || (id < best.node.id ? -1 : 1)) < 0) best = { node, rank }
      }
      if (best === null) return null
      increment(counts, best.node.id)
      if (!accepts(best.node, revision)) return 'expected'
      increment(added, best.node.id)
      return best.node
    },
  }
}

/**
 * Chooses the copies that go when a service has too many. Copies that do not run go first, then outdated ones, then
 * those of the nodes with the most copies.
 */
export function chooseCopiesToRemove(
  copies: readonly ServiceCopy[],
  { replicas, revision }: { readonly replicas: number; readonly revision: number },
  isReachable: (copy: ServiceCopy) => boolean,
): ReadonlySet<ServiceCopy> {
  if (copies.length <= replicas) return new Set()
  const worthOf = (copy: ServiceCopy): number =>
    copy.state === 'stopping' ? 0 : !hasTask(copy) ? 1 : !isReachable(copy) ? 2 : copy.state === 'starting' ? 3 : 4
  const seen = new Map<string, number>()
  const ranked = copies
    .map((copy) => ({ copy, rank: [-worthOf(copy), Number(copy.revision !== revision)] }))
    .sort((a, b) => compareRanks(a.rank, b.rank) || a.copy.slot - b.copy.slot)
    .map(({ copy, rank }) => {
      const earlierOnNode = seen.get(copy.nodeId) ?? 0
      seen.set(copy.nodeId, earlierOnNode + 1)
      return { copy, rank: [...rank, earlierOnNode, copy.slot] }
    })
    .sort((a, b) => compareRanks(a.rank, b.rank))
  return new Set(ranked.slice(replicas).map(({ copy }) => copy))
}
