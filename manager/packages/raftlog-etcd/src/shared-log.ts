import type { CallOptions, KeyValueStore } from '@leastwise/external/etcd/etcd.ts'
import type { Appended, AppendOptions, SealedLog, SnapshotSource } from '@leastwise/raftlog/contract/sealed-log.ts'
import type { Entry, Snapshot } from '@leastwise/raftlog/entry.ts'
import type { CipherSuite, Clock, RandomSource } from '@leastwise/raftlog/ports.ts'
import type { MemberKey } from './keys/member-key.ts'

/** Options of {@link SharedLog.append}. */
export interface SharedAppendOptions extends Omit<AppendOptions, 'state'> {
  /**
   * The index that the first entry must get. Pass it if the entries depend on a state: it is the index of the last
   * applied entry, plus one. If the log has grown meanwhile, the append fails with `LOG_CONFLICT`.
   */
  readonly at?: bigint
  /**
   * The append succeeds only while this leadership lasts, and otherwise fails with `LEADERSHIP_LOST`. The store checks
   * that in the same transaction.
   */
  readonly fence?: Leadership
}

/** The position of the newest entry. Save it outside the store to detect a later rollback of the store. */
export interface LogHead {
  readonly index: bigint
  readonly term: bigint
  /** The total number of frames that were written. A frame holds the entries of one transaction. */
  readonly frames: bigint
  /** The authentication tag of the last frame, which also covers all earlier frames. All zeros in an empty log. */
  readonly tag: Uint8Array<ArrayBuffer>
}

/** One step of {@link SharedLog.follow}. */
export type FollowStep =
  | { readonly kind: 'entries'; readonly entries: readonly Entry[] }
  /** The entries up to `snapshot.index` were compacted. Replace your state with the snapshot. */
  | { readonly kind: 'snapshot'; readonly snapshot: Snapshot }

/** Options of {@link SharedLog.follow}. */
export interface FollowOptions extends CallOptions {
  /** The index of the first entry to yield. The default is the log's first index. */
  readonly from?: bigint
  /** If true, `follow` also tries again after a refused login or request, for example during a change of password. */
  readonly retryRefusals?: boolean
}

/** The exclusive right to do one kind of work. It lasts until `signal` aborts. */
export interface Leadership extends AsyncDisposable {
  readonly name: string
  /** A number that increases with each new leader of this name. A receiver of commands should obey only the highest. */
  readonly revision: bigint
  /** Aborts when the leader resigns, or when its lease may have expired. It aborts before another member can lead. */
  readonly signal: AbortSignal
  /** Gives up the leadership at once. Further calls do nothing. */
  readonly resign: () => Promise<void>
}

/** Options of {@link SharedLog.campaign}. */
export interface CampaignOptions extends CallOptions {
  /** The name of the work: 1 to 64 characters of `A-Z a-z 0-9 . _ -`. */
  readonly name: string
  /** The time after which a silent leader is replaced. The default is 10 seconds, and the minimum 2 seconds. */
  readonly ttlMs?: number
}

/** A manager that may open the log. */
export interface Member {
  /** 1 to 64 visible ASCII characters. */
  readonly id: string
  /** The public half of the member's box key: 32 bytes of X25519. */
  readonly publicKey: Uint8Array
}

/**
 * The fingerprint of a data key. It is not secret. If you open the log with a pin, the log's data key must be that key
 * or one of its successors.
 */
export interface KeyPin {
  readonly generation: number
  /** 64 lower-case hexadecimal digits. */
  readonly mark: string
}

/** The managers that can open the log, and its data key. */
export interface Membership {
  /** The members, as this handle last read them. */
  readonly members: readonly Member[]
  /**
   * The fingerprint of the current data key. Save it with `head`, and pass it when you open the log again. Send it to a
   * new member over an authenticated channel.
   */
  readonly pin: KeyPin
  /**
   * Adds a member, by encrypting the data key for its box key.
   *
   * @throws EtcdLogError `MEMBER_EXISTS` if another box key has this id.
   */
  readonly admit: (member: Member) => Promise<void>
  /**
   * Switches this handle to another admitted member. To replace a box key: admit the new key, store it durably, call
   * `become`, and remove the old member. After a crash between any two steps, the log can still be opened.
   *
   * @throws EtcdLogError `MEMBER_UNKNOWN` or `MEMBER_KEY_WRONG`. The handle is then unchanged.
   */
  readonly become: (
    member: { readonly id: string; readonly key: MemberKey },
    options?: { readonly signal?: AbortSignal },
  ) => Promise<void>
  /**
   * Removes members. The log gets a new data key that only the remaining members receive. A snapshot then replaces all
   * data under the old key. Afterwards the removed members can decrypt nothing in the log. Remove several members in
   * one call, so that none of them learns an intermediate key.
   *
   * @throws EtcdLogError `MEMBER_UNKNOWN` if none of the ids is a member, or if no member would remain.
   */
  readonly remove: (
    id: string | readonly string[],
    options: { readonly snapshot: SnapshotSource; readonly signal?: AbortSignal },
  ) => Promise<void>
}

/**
 * An encrypted log that several managers share, in etcd or another store. An appended entry is committed, and is never
 * replaced. The interface is that of {@link SealedLog}, without the storage of a Raft node: `state` is null, and
 * `saveState`, `rewrap` and `lock` fail with `OPERATION_NOT_SHARED`.
 *
 * Properties such as `lastIndex` show what this handle last read. `refresh` and the reading methods ask the store.
 *
 * - **Append.** Decide on a state, and append the events with `at`, the index after the last one that you have applied.
 *   After `LOG_CONFLICT` or `APPEND_UNKNOWN`, wait until `follow` has yielded the new entries, and decide again. With
 *   `at`, nothing is applied twice.
 * - **Lead.** `campaign` gives work to one manager at a time. A paused process can learn too late that its lease has
 *   ended. So pass the leadership as `fence`, which the store checks together with the append. Let the leader call
 *   `saveSnapshot` and `compact` from time to time. The store briefly holds two snapshots then, so stay well below its
 *   quota.
 * - **Remove a manager** with `membership.remove`. Revoke its certificate for etcd too, because a client that can write
 *   can also delete. etcd's own files keep old bytes for a while: make new snapshots of etcd, and run `defrag` on each
 *   member.
 * - **After a restart,** pass the last `head` as `remembered`, and the last `membership.pin` as `pin`. Keep both where
 *   the store's operator cannot change them. A store that was rolled back is then refused with `LOG_ROLLED_BACK`. If
 *   the data key has changed meanwhile, a running manager has to confirm the new key (`LOG_UNCONFIRMED`).
 */
export interface SharedLog extends Omit<SealedLog, 'append'> {
  /**
   * Appends all entries or none. The entries are durable when the call resolves. The appends of one handle keep their
   * order, and may share a transaction. If several handles append at the same index, only one succeeds.
   *
   * @throws EtcdLogError `LOG_CONFLICT` if another handle was first. Nothing was appended.
   * @throws EtcdLogError `APPEND_UNKNOWN` if the store was silent for too long. The entries may have been appended, or
   * may still be. Follow the log, and decide again. With `at`, the entries cannot be appended twice.
   * @throws EtcdLogError `ETCD_FULL`, `LEADERSHIP_LOST`, `ETCD_UNREACHABLE` or `ETCD_REFUSED`.
   * @throws RaftLogError `ENTRY_TOO_LARGE` if the entries hold more than 1 MiB together.
   */
  readonly append: (entries: readonly Uint8Array[], options?: SharedAppendOptions) => Promise<Appended>
  /** The position of the newest entry that this handle has seen. */
  readonly head: LogHead
  /**
   * Reads the position of the newest entry from the store. The result includes every append that was acknowledged to
   * any handle before the call.
   *
   * @throws EtcdLogError `LOG_ROLLED_BACK` if the log does not contain `remembered`, a position that any handle has
   * seen before the call. If that position was compacted, only the number of frames is compared.
   */
  readonly refresh: (options?: { readonly signal?: AbortSignal; readonly remembered?: LogHead }) => Promise<LogHead>
  /**
   * Yields each entry from an index on, once and in order, and then waits for new entries. It continues after a lost
   * connection, a compaction or a change of the data key. It throws if the signal aborts, if the store refuses a
   * request, or if the log is not authentic.
   */
  readonly follow: (options: FollowOptions) => AsyncGenerator<FollowStep, void, void>
  /** Waits until this handle is the leader. The lease is then renewed until the leader resigns or loses it. */
  readonly campaign: (options: CampaignOptions) => Promise<Leadership>
  readonly membership: Membership
}

/** The settings and ports of a shared log. `createEtcdLog` and `openEtcdLog` take them. */
export interface SharedLogParts {
  readonly etcd: KeyValueStore
  readonly clusterId: string
  readonly logId: string
  /** The member that opens the log: its id and its box key. */
  readonly member: { readonly id: string; readonly key: MemberKey }
  readonly suite: CipherSuite
  readonly random: RandomSource
  readonly clock: Clock
  /** The pin that this member has saved, or has received from another member. Without it, any data key is trusted. */
  readonly pin?: KeyPin
  /**
   * Called with the pin of each data key that this manager creates, before the key takes effect. Store it beside `pin`.
   * After a crash the log may be under that key, which only this manager can have created.
   */
  readonly onNewKey?: (pin: KeyPin) => Promise<void>
  /**
   * The `head` that this member has saved outside the store. A log that does not contain this position is refused with
   * `LOG_ROLLED_BACK`. If the position was compacted, only the number of frames is compared.
   *
   * If the data key is also newer than `pin`, the log is refused with `LOG_UNCONFIRMED`. A member that was removed
   * meanwhile knows the old key, and could have forged its successor. Ask a manager that you trust for its pin, over an
   * authenticated channel, and open the log with that pin.
   */
  readonly remembered?: LogHead
  /** The prefix of all keys in the store. The default is `/leastwise`. */
  readonly prefix?: string
  /** How long an append or another change is retried while the store is silent. The default is 20 seconds. */
  readonly patienceMs?: number
  /**
   * With `forget` (the default), compacting the log also deletes the old revisions of all keys in the store, including
   * keys of other applications. With `keep`, compacted entries and data under old data keys stay readable in the
   * store's history until another client compacts it.
   */
  readonly history?: 'forget' | 'keep'
  /**
   * Called at the start of each change of the log. By default the fastest writer wins each conflict, so a distant
   * writer may never succeed. With this hook, the writers can agree on an order.
   */
  readonly beginChange?: () => WriteTurn
}

/** One change of the log, as `beginChange` sees it. It is disposed when the change has succeeded or failed. */
export interface WriteTurn extends AsyncDisposable {
  /** Awaited before the first attempt, and again after each conflict. If it rejects, the change fails. */
  readonly beforeAttempt: (signal: AbortSignal) => Promise<void>
}
