/** A stored key with its value. A revision is the number of a change, counted over all keys of the store. */
export interface KeyValue {
  readonly key: string
  readonly value: Uint8Array
  readonly createRevision: bigint
  readonly modRevision: bigint
  /** The number of writes to the key since its creation. */
  readonly version: bigint
  /** The lease whose end deletes the key, or 0. */
  readonly lease: bigint
}

/** The keys from `key` (inclusive) to `end` (exclusive). Without `end`, the range is the single key. */
export interface KeyRange {
  readonly key: string
  readonly end?: string
}

/** A request to read a range of keys. */
export interface RangeRequest extends KeyRange {
  /** The maximum number of keys to return. The default is no limit. */
  readonly limit?: number
  /** The revision at which to read. By default the read is linearizable and sees the newest revision. */
  readonly revision?: bigint
  /** The order of the keys. The default is ascending. */
  readonly order?: 'ascending' | 'descending'
}

/** The result of reading a range of keys. */
export interface RangeAnswer {
  /** The store's newest revision at the time of the answer. */
  readonly revision: bigint
  readonly kvs: readonly KeyValue[]
  /** Whether the range has more keys than `limit`. */
  readonly more: boolean
}

/** A condition of a transaction. For a missing key, both revisions and the version are 0. */
export interface Compare {
  readonly key: string
  readonly target: 'modRevision' | 'createRevision' | 'version'
  readonly is: '=' | '<' | '>' | '!='
  readonly value: bigint
  /**
   * The value that the key must have as well. A database that is rolled back uses its revisions again, so a client for
   * such a database compares these bytes. Other clients may ignore them.
   */
  readonly holds?: Uint8Array
}

/** One operation of a transaction. A transaction must not write a key twice. */
export type Operation =
  | { readonly kind: 'put'; readonly key: string; readonly value: Uint8Array; readonly lease?: bigint }
  | ({ readonly kind: 'delete' } & KeyRange)
  | { readonly kind: 'range'; readonly range: RangeRequest }

/** An atomic transaction. It runs `success` if all conditions hold, and otherwise `failure`. */
export interface TxnRequest {
  readonly compare: readonly Compare[]
  readonly success: readonly Operation[]
  readonly failure?: readonly Operation[]
}

/** The result of a transaction. */
export interface TxnAnswer {
  readonly revision: bigint
  readonly succeeded: boolean
  /** The results of the `range` operations that ran, in order. */
  readonly ranges: readonly RangeAnswer[]
}

/** One change of a watched key. The value of a deletion is empty. */
export interface WatchEvent {
  readonly kind: 'put' | 'delete'
  readonly key: string
  readonly value: Uint8Array
  readonly modRevision: bigint
}

/** All changes of one or more revisions. The changes of one revision are never split. */
export interface WatchAnswer {
  readonly revision: bigint
  readonly events: readonly WatchEvent[]
}

/** Options of a call. If `signal` aborts, the call rejects with the signal's reason. */
export interface CallOptions {
  readonly signal: AbortSignal
}

/**
 * The key-value store of a shared log: a subset of version 3 of etcd's API. Keys consist of visible ASCII characters.
 *
 * Every method rejects with an `EtcdLogError`:
 * - `ETCD_UNREACHABLE`: no answer came. A `txn` may have been applied, or may still be applied.
 * - `ETCD_REFUSED`, `ETCD_UNTRUSTED`, `ETCD_COMPACTED`: nothing was changed.
 * - `ETCD_FULL`: the change may have been applied, because etcd also returns this error for the change that reaches the
 *   quota. The change will not be applied later.
 */
export interface EtcdClient extends AsyncDisposable {
  /** The name of the store in error messages, such as `etcd` or `PostgreSQL`. The default is "the store". */
  readonly storeName?: string
  /** Present if the client reads its store at a pace that the host has chosen. The log then makes few routine reads. */
  readonly polling?: {
    /** A watch may yield a change this much later. */
    readonly intervalMs: number
    /** Whether the client's own reads and renewals of leases succeed in time. */
    readonly isOnTime: () => boolean
  }
  /** Tells why the client cannot delete the history that `compact` has given up. Null if it can. */
  readonly compactionFailure?: () => string | null
  readonly range: (request: RangeRequest, options: CallOptions) => Promise<RangeAnswer>
  /**
   * Sends a transaction once. The client never repeats it, because only the caller can find out whether it was applied.
   */
  readonly txn: (request: TxnRequest, options: CallOptions) => Promise<TxnAnswer>
  /** Deletes the history of all keys before `revision`. It is no error if a later revision was already compacted. */
  readonly compact: (revision: bigint, options: CallOptions) => Promise<void>
  /**
   * Yields the changes from `revision` on, in order. The stream never ends without an error: `ETCD_UNREACHABLE` if the
   * connection or etcd's majority is lost, and `ETCD_COMPACTED` if the store no longer has `revision`.
   */
  readonly watch: (range: KeyRange, revision: bigint, options: CallOptions) => AsyncIterable<WatchAnswer>
  /** Creates a lease that expires `ttlMs` after its last renewal. The duration is rounded up to whole seconds. */
  readonly grantLease: (
    ttlMs: number,
    options: CallOptions,
  ) => Promise<{ readonly lease: bigint; readonly ttlMs: number }>
  /** Renews a lease. Returns its remaining milliseconds, or 0 if it has expired. */
  readonly keepLease: (lease: bigint, options: CallOptions) => Promise<number>
  /** Ends a lease, and deletes its keys. It is no error if the lease has already ended. */
  readonly revokeLease: (lease: bigint, options: CallOptions) => Promise<void>
  readonly close: () => Promise<void>
}

/** Another name for {@link EtcdClient}, for a store that is not etcd, such as the tables in PostgreSQL. */
export type KeyValueStore = EtcdClient
