// The record with the keys and certificates of an identity, and the interface of its two storages.

import type { ClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import type { KeyWrapper } from '@leastwise/identity/ports.ts'
import type { EvictionFile } from '@leastwise/mtls/key-file/eviction-file.ts'
import type { PendingKey } from '@leastwise/mtls/key-file/next-key.ts'
import type { Credentials } from '@leastwise/protocol/credentials.ts'

/** The chain of a host certificate and its key, in PEM. */
export interface HostPair {
  readonly cert: string
  readonly key: string
}

/** The key of a join or a renewal that was not completed. */
interface PendingRequest extends PendingKey {
  /** The requests with which an expired node has asked to return, in PEM. A retry must send the same text. */
  readonly returns?: readonly string[] | undefined
}

/** The stored state of an identity. */
export interface IdentityRecord {
  /** The key, its certificate and the roots. Null before the first certificate. */
  readonly credentials: Credentials | null
  readonly pendingKey: PendingRequest | null
  /** The credentials before the last renewal. The node falls back on them while its certificate is not valid yet. */
  readonly previous: Credentials | null
  /** The roots that rotations have replaced, in PEM. A program may still pass a token or a bundle with one of them. */
  readonly formerRoots: readonly string[]
  /** The signatures by which each former key has named the next. They prove the node to a restored CA. */
  readonly keyLinks: Uint8Array
  /**
   * The certificate for the machine's host names. To remove it, set it to null. Undefined is not written, and a store
   * then keeps the earlier value.
   */
  readonly host?: HostPair | null | undefined
}

/** The storage of an identity: two files in a directory, or records in a store. */
export interface IdentityFile {
  readonly record: () => IdentityRecord
  /**
   * Stores the fields that `change` returns, all at once. `change` is called after all earlier writes.
   *
   * @throws `ALREADY_RUNNING` if a worker would replace a key that another process has stored since the last `takeOver`.
   */
  readonly update: (change: (record: IdentityRecord) => Partial<IdentityRecord>) => Promise<void>
  /**
   * Reads the store, and accepts the keys in it as those of this process. Returns whether another process had changed
   * them. Only a worker in a store has this method.
   *
   * @throws `ALREADY_RUNNING` if `nodeId` is given, and the store has another node.
   */
  readonly takeOver?: (nodeId?: string) => Promise<boolean>
  /** Opens the place where the machine keeps its eviction list. */
  readonly openEvictions: (clusterId: ClusterId) => Promise<EvictionFile>
  /** Saves the record under a new unlock key. Call it only inside `block.inTurn`. */
  readonly rewrap: (nextWrapper: KeyWrapper) => Promise<void>
}
