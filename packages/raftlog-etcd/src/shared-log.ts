import type {
  Appended,
  AppendOptions,
  CipherSuite,
  Clock,
  Entry,
  RandomSource,
  SealedLog,
  Snapshot,
  SnapshotSource,
} from '@leastwise/raftlog'
import type { CallOptions, EtcdClient } from './etcd/etcd.ts'
import type { MemberKey } from './keys/member-key.ts'

/** Options of {@link SharedLog.append}. */
export interface SharedAppendOptions extends Omit<AppendOptions, 'state'> {
  /**
   * Index that the first entry must get. Give it whenever the entries were decided on a state: one more than the last
   * entry that went into it. If the log has gone on meanwhile, nothing is appended and `LOG_CONFLICT` says so.
   */
  readonly at?: bigint
  /** Appends only while this leadership lasts, checked by etcd in the same step; `LEADERSHIP_LOST` otherwise. */
  readonly fence?: Leadership
}

/** The newest entry, to be remembered elsewhere: an etcd that is set back to an older state then shows. */
export interface LogHead {
  readonly index: bigint
  readonly term: bigint
  /** Number of frames that were ever written. */
  readonly frames: bigint
  /** Authentication tag of the last frame, zeros in an empty log; it stands for all that came before. */
  readonly tag: Uint8Array<ArrayBuffer>
}

/** One step of {@link SharedLog.follow}. */
export type FollowStep =
  | { readonly kind: 'entries'; readonly entries: readonly Entry[] }
  /** The entries up to `snapshot.index` are compacted away: take the snapshot in the place of the state so far. */
  | { readonly kind: 'snapshot'; readonly snapshot: Snapshot }

/** Options of {@link SharedLog.follow}. */
export interface FollowOptions extends CallOptions {
  /** First index to give; the log's first unless given. */
  readonly from?: bigint
}

/** Being the one that does background work, for as long as `signal` is not aborted. */
export interface Leadership extends AsyncDisposable {
  readonly name: string
  /**
   * Grows with every leadership under this name. A receiver of commands from several leaders should obey the highest.
   */
  readonly revision: bigint
  /** Aborted when the lease is lost, resigned or may have ended by this clock; always before etcd gives it to another. */
  readonly signal: AbortSignal
  /** Steps down at once. Calling it again does nothing. */
  readonly resign: () => Promise<void>
}

/** Options of {@link SharedLog.campaign}. */
export interface CampaignOptions extends CallOptions {
  /** Which work it is about: 1 to 64 characters of `A-Z a-z 0-9 . _ -`. */
  readonly name: string
  /** How long a leader that went silent stays leader; 10 s unless given, at least 2 s. */
  readonly ttlMs?: number
}

/** A manager that may open the log. */
export interface Member {
  /** 1 to 64 visible ASCII characters. */
  readonly id: string
  /** X25519 public key of its box, 32 bytes. */
  readonly publicKey: Uint8Array
}

/**
 * Identifies the data key that a manager has last seen. It is not secret. A manager that opens the log with it refuses
 * a log whose key does not descend from that one.
 */
export interface KeyPin {
  readonly generation: number
  /** 64 lower-case hexadecimal digits. */
  readonly mark: string
}

/** The managers that can open the log, and its data key. */
export interface Membership {
  /** The members by the roster that this handle read last. */
  readonly members: readonly Member[]
  /** Keep it with the head, and open with it the next time; hand it to a new member over an authenticated channel. */
  readonly pin: KeyPin
  /**
   * Wraps the data key for another manager. Only a member can do that, for only a member has the key.
   *
   * @throws EtcdLogError `MEMBER_EXISTS` if the id is taken.
   */
  readonly admit: (member: Member) => Promise<void>
  /**
   * Goes on as another member that was admitted, for a manager that replaces its box key: admit the new one, keep its key durably,
   * become it, remove the old one. A crash between any two of these leaves a manager that can open the log.
   *
   * @throws EtcdLogError `MEMBER_UNKNOWN` or `MEMBER_KEY_WRONG`, and then nothing changes.
   */
  readonly become: (
    member: { readonly id: string; readonly key: MemberKey },
    options?: { readonly signal?: AbortSignal },
  ) => Promise<void>
  /**
   * Takes a member's access away: a new data key that is wrapped for the others only, then everything under the old
   * one is replaced by a snapshot. When it resolves, nothing in the log opens with a key that the member had. Several
   * members go at once, so that none of them has a part in the key by which the next one goes.
   *
   * @throws EtcdLogError `MEMBER_UNKNOWN` if there is none of these ids, or no member would be left.
   */
  readonly remove: (
    id: string | readonly string[],
    options: { readonly snapshot: SnapshotSource; readonly signal?: AbortSignal },
  ) => Promise<void>
}

/**
 * An encrypted log in etcd, for several managers at once. It is a {@link SealedLog} but for what belongs to the storage of
 * one Raft node: `saveState`, replacing entries, `rewrap` and `lock` are refused with `OPERATION_NOT_SHARED`, and
 * `state` is null. What was appended is committed and stays.
 *
 * The properties (`lastIndex` and so on) say what this handle knew last; `refresh` asks etcd. Reading asks by itself.
 *
 * - **Append.** Decide on a state, and append the events with `at`, the index after the last one that you have applied.
 *   After `LOG_CONFLICT` or `APPEND_UNKNOWN`, wait until `follow` has applied what came, and decide again. With `at`,
 *   nothing is applied twice.
 * - **Lead.** `campaign` gives work to one manager at a time. A paused process can learn too late that its lease has
 *   ended: pass the leadership as `fence`, which etcd checks together with the append. Let the leader call
 *   `saveSnapshot` and `compact` from time to time. Meanwhile there are two snapshots in etcd: stay well below its
 *   quota.
 * - **Remove a manager** with `membership.remove`. Revoke its certificate for etcd, too, because a client that can
 *   write to etcd can also delete. etcd's own files keep old bytes for a while: make new snapshots of etcd, and run
 *   `defrag` on each member.
 * - **After a restart,** open the log with the last `head` and `membership.pin` (`remembered`, `pin`). Keep both where
 *   etcd's operator cannot reach them. An etcd that was set back is then refused with `LOG_ROLLED_BACK`. If the data
 *   key was changed since, a running manager has to confirm the new one (`LOG_UNCONFIRMED`).
 */
export interface SharedLog extends Omit<SealedLog, 'append'> {
  /**
   * Appends all entries or none; durable on a majority before it resolves. Appends of one handle keep their order and
   * share transactions. Of several handles that append at the same place one wins; the others get `LOG_CONFLICT`, read
   * what came in between, and decide again.
   *
   * @throws EtcdLogError `LOG_CONFLICT` if another handle was first; nothing was appended.
   * @throws EtcdLogError `APPEND_UNKNOWN` if etcd stayed silent for too long: it may have been appended, or be
   * appended yet. Follow the log, and decide again on what it holds; give `at`, so that it cannot count twice.
   * @throws EtcdLogError `ETCD_FULL` if etcd's quota is used up, `LEADERSHIP_LOST`, `ETCD_UNREACHABLE`, `ETCD_REFUSED`.
   * @throws RaftLogError `ENTRY_TOO_LARGE` if the entries hold more than `MAX_SHARED_APPEND_BYTES` together.
   */
  readonly append: (entries: readonly Uint8Array[], options?: SharedAppendOptions) => Promise<Appended>
  /** The newest entry as this handle knew it last. */
  readonly head: LogHead
  /**
   * Reads the head from etcd, linearizably. It includes every append that was acknowledged to any handle before the
   * call.
   *
   * @throws EtcdLogError `LOG_ROLLED_BACK` if the log does not hold `remembered`, a head that any handle has seen before
   * the call. If that head was compacted away, only the number of frames is compared.
   */
  readonly refresh: (options?: { readonly signal?: AbortSignal; readonly remembered?: LogHead }) => Promise<LogHead>
  /**
   * Gives all entries from an index on, in order, each once, and then waits for more; across lost connections,
   * compaction by others and changes of the data key. It ends only by its signal, by `return`, or with a refusal.
   */
  readonly follow: (options: FollowOptions) => AsyncGenerator<FollowStep, void, void>
  /** Waits until this handle leads, then keeps the lease until it resigns or loses it. */
  readonly campaign: (options: CampaignOptions) => Promise<Leadership>
  readonly membership: Membership
}

/** What a log in etcd is made of. */
export interface SharedLogParts {
  readonly etcd: EtcdClient
  readonly clusterId: string
  readonly logId: string
  /** This manager: its id among the members, and its box key. */
  readonly member: { readonly id: string; readonly key: MemberKey }
  readonly suite: CipherSuite
  readonly random: RandomSource
  readonly clock: Clock
  /** The pin of the last time, or the one that another manager handed over. Without it the first key seen is believed. */
  readonly pin?: KeyPin
  /**
   * Called with the pin of each data key that this manager creates, before the key takes effect. Store it beside `pin`.
   * After a crash the log may be under that key, which only this manager can have created.
   */
  readonly onNewKey?: (pin: KeyPin) => Promise<void>
  /**
   * The head of the last time, kept where etcd's operator cannot reach it. A log that does not hold it is refused with
   * `LOG_ROLLED_BACK`; if it is compacted away by now, the number of frames is all that can be compared.
   *
   * When the data key is a later one than that of `pin` as well, nothing shows that the log goes on from here: a member that was removed meanwhile has the old key, too,
   * and could have handed it down to one of its own. That is refused with `LOG_UNCONFIRMED`; ask a manager that you trust for its pin, over a channel that
   * proves who it is, and open with that.
   */
  readonly remembered?: LogHead
  /** Start of all keys in etcd, `/leastwise` unless given. */
  readonly prefix?: string
  /** How long one append or other change goes on asking an etcd that is silent, 20 s unless given. */
  readonly patienceMs?: number
  /**
   * Whether compacting the log also makes etcd forget old revisions, which is for the whole of etcd: `forget` unless
   * given. With `keep`, what was compacted or lies under an old data key stays readable as history until another client
   * compacts etcd.
   */
  readonly history?: 'forget' | 'keep'
}
