import type { ShardedMap } from '../collections/sharded-map.ts'
import type { RotationPolicy } from './policy.ts'

/** A root certificate of the cluster, with the key that issues certificates under it. */
export interface AuthorityRoot {
  /** PEM of the self-signed certificate. */
  readonly certificate: string
  /**
   * The private key in PKCS #8 DER. Store it only in an encrypted log. It is `null` if the key is elsewhere, such as in
   * an HSM or an external CA. If there are `intermediates`, it is the key of the first one.
   */
  readonly privateKey: Uint8Array | null
  /**
   * Present if an intermediate of an external root was imported: the intermediates in PEM, starting with the one that
   * issues.
   */
  readonly intermediates?: readonly string[]
}

/** The new root of a rotation, with its cross-signed copy. */
export interface RotationTarget {
  readonly root: AuthorityRoot
  /**
   * The new root's name and key, signed by the old root, in PEM. During the rotation, nodes present it after their own
   * certificate.
   */
  readonly crossSigned: string
  /** The id of the new root, from {@link rootIdOf}. */
  readonly rootId: string
}

/** The progress of one node in a root rotation. Times are epoch milliseconds. */
export interface NodeProgress {
  readonly nodeId: string
  /**
   * The id ({@link rootIdOf}) of the root that issued the node's last observed certificate. `null` before the first
   * observation.
   */
  readonly presents: string | null
  /**
   * The rotation's `aim` (the number of its target) at that observation. Observations for an earlier target do not
   * count.
   */
  readonly presentedFor: number
  readonly presentedAt: number | null
  /**
   * The rotation's `aim` (the number of its target) when the node was last asked to renew. `askedAt` and `asks` say
   * when and how often it was asked for that target.
   */
  readonly askedFor: number
  readonly askedAt: number | null
  readonly asks: number
}

/**
 * The phase of a root rotation.
 *
 * - `planned`: The policy is set, and nothing else has changed yet.
 * - `cross-signed`: The new root exists, and all nodes should trust both roots. The old root still issues.
 * - `reissuing`: The new root issues, and nodes are asked in batches to renew.
 * - `reverting`: The rotation was aborted after the new root had begun to issue. The old root issues again, and nodes
 *   are asked to renew under it.
 * - `finishing`: Every member has presented a certificate from the new root, which is now the only trusted root. Join
 *   tokens of the old root are still valid.
 */
export type RotationPhase = 'planned' | 'cross-signed' | 'reissuing' | 'reverting' | 'finishing'

/** The maximum number of abandoned target roots that a rotation remembers. Older ones are dropped. */
export const MAX_GIVEN_UP = 16

/** The state of a root rotation that is planned or in progress. */
export interface Rotation {
  readonly phase: RotationPhase
  readonly policy: RotationPolicy
  readonly plannedAt: number
  /** The new root. It is `null` in the phases `planned`, `reverting` and `finishing`. */
  readonly target: RotationTarget | null
  /** Abandoned target roots that may have issued certificates, in PEM. Only the last {@link MAX_GIVEN_UP} are kept. */
  readonly givenUp: readonly string[]
  /**
   * The number of the current target. It increases at the start, when the target root is replaced, and when the
   * rotation is reverted.
   */
  readonly aim: number
  /** Whether a new root may already have issued a certificate. */
  readonly hasReissued: boolean
  /** The time at which nodes began to be asked to renew for the current target, in epoch milliseconds. */
  readonly reissuingSince: number | null
  /** The number of nodes that may currently renew at the same time. */
  readonly window: number
  readonly progress: ShardedMap<NodeProgress>
  /** The number of nodes that have presented a certificate from the target root. */
  readonly converged: number
  /** The latest expiry among the observed certificates from the target root. */
  readonly latestNotAfter: number
  /** The time until which join tokens of the old root are valid. `null` before the phase `finishing`. */
  readonly tokensUntil: number | null
}

/**
 * A former root, with the cross-signed copy of its successor. Nodes that still trust only the former root need that
 * copy to verify new certificates.
 */
export interface RootBridge {
  /** The former root in PEM. Its key is no longer stored. */
  readonly certificate: string
  /** The successor's name and key, signed by the former root, in PEM. */
  readonly crossSigned: string
  /**
   * The time until which nodes present the cross-signed root, in epoch milliseconds. By then, all certificates from
   * before the end of the rotation have expired.
   */
  readonly until: number
  /**
   * True if connections with certificates from the former root may be closed gracefully, as the rotation's policy has
   * allowed.
   */
  readonly drains?: boolean
}
