import type { ServiceCopy, ServiceNode } from './plan-types.ts'

/** After a copy of a service has failed this many times on one node, all other nodes are preferred for that copy. */
const FAILURES_BEFORE_AVOIDING_NODE = 3

export const hasActiveTask = ({ state }: ServiceCopy): boolean =>
  state === 'starting' || state === 'running' || state === 'stopping'

/** Whether a node could run a revision of a service now. The node's task limit is ignored. */
export const canNodeRunRevision = (node: ServiceNode, revision: number): boolean =>
  node.state === 'ready' && node.isDrained !== true && node.revisions.includes(revision)

/** Compares two lists of numbers of the same length. The first difference decides. */
function compareRanks(a: readonly number[], b: readonly number[]): number {
  for (const [at, value] of a.entries()) if (value !== b[at]) return value - (b[at] ?? 0)
  return 0
}

/**
 * Chooses nodes for the copies of one service. It counts the copies on each node, including those that the current plan
 * adds.
 */
export interface CopyPlacer {
  /** Whether a node that is not avoided can take the copy now, with this revision. */
  readonly hasNodeFor: (copy: ServiceCopy, revision: number) => boolean
  /** Whether any node can take the copy now, with this revision. */
  readonly canPlace: (copy: ServiceCopy, revision: number) => boolean
  /**
   * Chooses and reserves a node for a copy. Returns `expected` if the copy should wait for a node that will probably be
   * available soon.
   */
  readonly place: (copy: ServiceCopy) => ServiceNode | 'expected' | null
}

export function createCopyPlacer(nodes: readonly ServiceNode[], copies: readonly ServiceCopy[]): CopyPlacer {
  const counts = new Map<string, number>()
  const added = new Map<string, number>()
  const increment = (map: Map<string, number>, id: string): void => {
    map.set(id, (map.get(id) ?? 0) + 1)
  }
  // A copy with data keeps its place on its node while it has no task.
  for (const copy of copies) if (hasActiveTask(copy) || copy.hasData === true) increment(counts, copy.nodeId)
  const hasPlaceFor = ({ hasData, nodeId }: ServiceCopy, { id, maxCopies = Infinity }: ServiceNode): boolean =>
    hasData === true ? id === nodeId : (counts.get(id) ?? 0) < maxCopies
  const accepts = (node: ServiceNode, revision: number): boolean =>
    canNodeRunRevision(node, revision) && (added.get(node.id) ?? 0) < (node.room ?? Infinity)
  return {
    hasNodeFor: (copy, revision) =>
      nodes.some((node) => node.isAvoided !== true && hasPlaceFor(copy, node) && accepts(node, revision)),
    canPlace: (copy, revision) => nodes.some((node) => hasPlaceFor(copy, node) && accepts(node, revision)),
    place: (copy) => {
      const { revision, nodeId, failedOn } = copy
      let best: { readonly node: ServiceNode; readonly rank: readonly number[] } | null = null
      for (const node of nodes) {
        const { id, tasks, isAvoided = false, isExpected = false } = node
        const isAccepted = accepts(node, revision)
        if (!hasPlaceFor(copy, node) || (!isAccepted && !isExpected)) continue
        const keepsFailing = failedOn.filter((one) => one === id).length >= FAILURES_BEFORE_AVOIDING_NODE
        // The copy's previous node is preferred to a node with fewer tasks, because the previous node has the copy's
        // files.
        const load = tasks + (added.get(id) ?? 0)
        const rank = [isAvoided, keepsFailing, counts.get(id) ?? 0, !isAccepted, id !== nodeId, load].map(Number)
        if (best === null || (compareRanks(rank, best.rank) || (id < best.node.id ? -1 : 1)) < 0) best = { node, rank }
      }
      if (best === null) return null
      if (copy.hasData !== true) increment(counts, best.node.id)
      if (!accepts(best.node, revision)) return 'expected'
      increment(added, best.node.id)
      return best.node
    },
  }
}

/** Returns the node on which a copy would start with a revision, if its task ended now. */
export function predictNextNode(
  nodes: readonly ServiceNode[],
  copies: readonly ServiceCopy[],
  copy: ServiceCopy,
  revision: number,
): string {
  const afterEnd = nodes
    .filter((node) => canNodeRunRevision(node, revision))
    .map((node) => ({ ...node, isExpected: false, room: (node.room ?? Infinity) + Number(node.id === copy.nodeId) }))
  const others = copies.filter(({ slot }) => slot !== copy.slot)
  const failedOn = revision === copy.revision ? copy.failedOn : []
  const node = createCopyPlacer(afterEnd, others).place({ ...copy, revision, failedOn })
  return node === null || node === 'expected' ? copy.nodeId : node.id
}

/**
 * Chooses the copies to remove when a service has too many. The order is: copies that are not running, then outdated
 * copies, then copies on the nodes with the most copies.
 */
export function chooseCopiesToRemove(
  copies: readonly ServiceCopy[],
  { replicas, revision }: { readonly replicas: number; readonly revision: number },
  isReachable: (copy: ServiceCopy) => boolean,
): ReadonlySet<ServiceCopy> {
  if (copies.length <= replicas) return new Set()
  const worthOf = (copy: ServiceCopy): number =>
    copy.state === 'stopping'
      ? 0
      : !hasActiveTask(copy)
        ? 1
        : !isReachable(copy)
          ? 2
          : copy.state === 'starting'
            ? 3
            : 4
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
