import type { ClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { AuthorityRoot, RootBridge, Rotation } from './rotation-state.ts'

interface Founded {
  readonly clusterId: ClusterId
  readonly foundedAt: number
  /** The current root. During a rotation, {@link trustBundleOf} returns both this root and the new one. */
  readonly roots: readonly [AuthorityRoot]
  /** Lifetime of the node certificates that are issued from now on, in milliseconds. */
  readonly lifetimeMs: number
  /** The number of target changes in all rotations so far. It gives each target a unique number. */
  readonly aims: number
  /**
   * The former roots with their cross-signed successors, the latest first. They serve nodes that still trust only a
   * former root.
   */
  readonly bridges: readonly RootBridge[]
}

/** The state of a cluster's CA after the cluster was created, with or without a root rotation in progress. */
export type FoundedAuthority =
  | (Founded & { readonly phase: 'stable'; readonly rotation: null })
  | (Founded & { readonly phase: 'rotating'; readonly rotation: Rotation })

/** Returns a copy of the CA state with this rotation, or with no rotation for `null`. */
export function withRotation(state: FoundedAuthority, rotation: Rotation | null): FoundedAuthority {
  const { clusterId, foundedAt, roots, lifetimeMs, aims, bridges } = state
  const founded = { clusterId, foundedAt, roots, lifetimeMs, aims, bridges }
  return rotation === null ? { ...founded, phase: 'stable', rotation } : { ...founded, phase: 'rotating', rotation }
}
