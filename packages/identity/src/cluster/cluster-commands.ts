// The commands and the events of `clusterRegistry`. Hosts store the events, so their fields must not change.

import type { ClusterId } from '../certificate/names/node-identity.ts'
import type { Eviction, NodeEviction } from '../eviction/eviction.ts'
import type { PeerIdentity } from '../verifying/verify-peer.ts'
import type { ClusterRoot, NodeNames, StoredCertificate } from './cluster-state.ts'

/** The result of {@link issueRoot}. */
export interface AddRoot {
  readonly type: 'add-root'
  readonly clusterId: ClusterId
  /** The number of roots that the cluster had when this one was signed. */
  readonly position: number
  readonly root: ClusterRoot
  readonly unrecordedUntil: number
}

/** The result of {@link issueNodeCertificate}. */
export interface RecordCertificate {
  readonly type: 'record-certificate'
  /** The certificate in PEM, with the cross-signed root of a rotation. After the commit, send it to the node. */
  readonly chain: string
  readonly node: NodeNames
  readonly certificate: StoredCertificate
  /** Whether a rotation ran when it was signed. */
  readonly isRotating: boolean
  /** The fingerprint of the certificate that the node has shown. It is null for a join, and empty if it is unknown. */
  readonly shown: string | null
}

/** Commands of {@link clusterRegistry}. They are plain JSON, and each may be repeated. */
export type ClusterCommand =
  | AddRoot
  | RecordCertificate
  /**
   * Decide it before each answer to a node. `peer` is the verified caller, and `receipt` is what that has sent from its
   * own trust.
   */
  | { readonly type: 'confirm'; readonly peer: PeerIdentity; readonly receipt: string }
  /** `mayBeUnknown` also evicts an id that the registry lacks, as after a restore. */
  | { readonly type: 'evict'; readonly nodeId: string; readonly now: number; readonly mayBeUnknown?: boolean }
  /** Drops the old root. It throws `ROTATION_INCOMPLETE` while that would lock a node out. */
  | { readonly type: 'finish-rotation'; readonly now: number }
  /** Drops a leaked root at once, and locks out each node that lacks the new one. `root` is `cluster.trustBundle`. */
  | { readonly type: 'drop-root'; readonly root: string; readonly now: number }
  /**
   * Forgets the nodes that expired over a week ago, and the details of the evictions that have ended. An evicted id
   * stays for ever. Run it daily, and at each start.
   */
  | { readonly type: 'prune'; readonly now: number }

/** Events of {@link clusterRegistry}. They are plain JSON. */
export type ClusterEvent =
  | (Omit<AddRoot, 'type'> & { readonly type: 'root-added' })
  | (Pick<RecordCertificate, 'certificate' | 'chain' | 'node'> & { readonly type: 'certificate-recorded' })
  | { readonly type: 'root-confirmed'; readonly nodeId: string; readonly rootId: string }
  | {
      readonly type: 'node-evicted'
      readonly nodeId: string
      /** The entry for the node, and one for each of its certificates. */
      readonly evictions: readonly [NodeEviction, ...Eviction[]]
      readonly at: number
    }
  | { readonly type: 'rotation-finished'; readonly rootId: string; readonly followsLeak: boolean; readonly at: number }
  /** The details of the evictions that end before `endedBefore` are forgotten. */
  | { readonly type: 'cluster-pruned'; readonly at: number; readonly endedBefore: number }

export type CommandOf<Type extends ClusterCommand['type']> = Extract<ClusterCommand, { readonly type: Type }>
export type EventOf<Type extends ClusterEvent['type']> = Extract<ClusterEvent, { readonly type: Type }>
