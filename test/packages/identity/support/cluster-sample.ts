import { readFileSync } from 'node:fs'
import type { Cluster, ClusterEvent, ReceivedTrust } from 'leastwise/identity'

/** A cluster during its second rotation. The first one has followed a leak. */
interface ClusterSample {
  readonly now: number
  /** The keys of the two trusted roots, in PEM. */
  readonly keys: readonly string[]
  readonly events: readonly ClusterEvent[]
  readonly state: Cluster
  /** The only node. Its trust is from before the second rotation. */
  readonly node: { readonly chain: string; readonly trust: ReceivedTrust }
  /** The list of `state`. */
  readonly list: string
  readonly evictedChain: string
  /** An evicted id whose details `prune` has forgotten. */
  readonly prunedId: string
}

const SAMPLE = new URL('../../../vectors/identity/cluster-registry.json', import.meta.url)

export const readClusterSample = (): ClusterSample => JSON.parse(readFileSync(SAMPLE, 'utf8')) as ClusterSample
