import { recognizeCopiesOf } from '@leastwise/base'

// Note: These codes belong to a log that several managers share, in etcd, PostgreSQL or your own `store`. "The store"
// is the one that you use. Some codes begin with `ETCD_` because etcd was the first store, and codes are never renamed.
/** All error codes of this package. `manager/docs/reference/errors.md` explains each code. */
export const ETCD_LOG_ERROR_CODES = [
  // The store did not answer. Nothing was changed. Cause: The store or the network is down, or etcd has no majority.
  // Remedy: **etcd:** check that most members run. **PostgreSQL:** check the address, and that the primary and its
  // synchronous standby run. **Your own store:** the message names the method and the database's reason. Then try again.
  'ETCD_UNREACHABLE',
  // The login to the store failed. Cause: A wrong password, root certificate or name, or an expired certificate. If the
  // certificates of etcd name another host, `--etcd-name` is missing. Remedy: **etcd:** check the roots, names and
  // certificates on both sides. **PostgreSQL:** check the user, the password, `sslmode` and `pg_hba.conf`.
  'ETCD_UNTRUSTED',
  // The store refused the request. Nothing was changed. Cause: Missing rights, a read-only database, or a limit of the
  // store. Remedy: **etcd:** read its log, and check the manager's role. **PostgreSQL:** the message has the server's
  // reason. Grant the [rights](../../manager/examples/recipes/postgres-rights.md), or make the database writable.
  'ETCD_REFUSED',
  // The store has no space left. Nothing was written, and reading still works. Remedy: **etcd:** compact and defragment
  // it, then clear its alarm. **PostgreSQL:** free space on its disk.
  'ETCD_FULL',
  // The store no longer has the requested revision. Remedy: **etcd and PostgreSQL:** read the newest revision. A
  // manager and `follow` do so by themselves.
  'ETCD_COMPACTED',
  // An answer of the store has an unknown form, or more than 16 MiB. Cause: Another version of the store, or another
  // service at this address. Remedy: **etcd:** check the address and the version. **PostgreSQL:** check that nobody
  // has changed the tables or functions `leastwise_*`. **Your own store:** let `trim` delete the records.
  'ETCD_ANSWER_INVALID',
  // Another manager wrote first. Nothing was changed. Remedy: Read the new entries, and decide again.
  'LOG_CONFLICT',
  // The store did not answer a write. The change may have been made. Cause: The connection broke during the write.
  // Or etcd lost its majority, or PostgreSQL its synchronous standby. Remedy: Read the log to see whether the change is
  // there. Give `at` when you try again.
  'APPEND_UNKNOWN',
  // The log is older than one that this manager has seen. Cause: The store was restored from a backup, failed over to
  // a standby that was behind, or was rolled back by an attacker. Remedy: Restore the newest state, or accept the loss.
  // **etcd:** start each manager with `--accept-rolled-back-log`; for a log of your own, leave out `remembered`.
  // **PostgreSQL and your own store:** give `acceptRollback` the number in the message.
  'LOG_ROLLED_BACK',
  // No other manager confirms the new data key of the log. Cause: A manager was removed or locked while this one was
  // away. Remedy: Start a manager that was running at that time. Without one, start this one with
  // `--accept-rolled-back-log`; for a log of your own, give the pin of a manager that you trust.
  'LOG_UNCONFIRMED',
  // This manager is no longer the leader. Nothing was written. Cause: It did not renew its lease in time. Remedy: Stop
  // the work, and campaign again.
  'LEADERSHIP_LOST',
  // A shared log does not have this operation. Cause: Only a log on disk has hard state and locking. Remedy: Leave the
  // call out.
  'OPERATION_NOT_SHARED',
  // The manager is not a member of the log, or is the last one. Cause: It was removed, or never admitted. Remedy: Let a member admit it.
  'MEMBER_UNKNOWN',
  // The member with this id has another box key. Cause: A manager came back with a new key. Remedy: Remove the member first.
  'MEMBER_EXISTS',
  // The box key does not decrypt this member's copy of the data key. Remedy: Give the key that was admitted, or remove
  // the manager and admit it again.
  'MEMBER_KEY_WRONG',
  // The log's list of members is damaged, or a stranger wrote it. Remedy: Find out who can write to the store, and
  // restore it from a backup.
  'ROSTER_NOT_AUTHENTIC',
] as const

/** The code of an {@link EtcdLogError}. The compiler checks a `switch` over this type for completeness. */
export type EtcdLogErrorCode = (typeof ETCD_LOG_ERROR_CODES)[number]

/**
 * An error of a shared log or of its store. A failure that a log on disk can also have is a `RaftLogError` with the same
 * code, such as `LOG_GAP`, `RECORD_NOT_AUTHENTIC`, `ENTRY_TOO_LARGE` or `LOG_CLOSED`.
 *
 * A message may contain lengths, indices and revisions. It never contains a key or an entry.
 */
export class EtcdLogError extends Error {
  static {
    recognizeCopiesOf(EtcdLogError, 'EtcdLogError')
  }

  override readonly name = 'EtcdLogError'
  readonly code: EtcdLogErrorCode
  /**
   * A client sets this on `ETCD_UNREACHABLE` if it knows that the call has changed nothing, for example because it had
   * no connection. An append then fails with this error, and not with `APPEND_UNKNOWN`.
   */
  declare readonly notApplied?: true
  constructor(code: EtcdLogErrorCode, message: string, options?: ErrorOptions & { readonly notApplied?: true }) {
    super(message, options)
    this.code = code
    if (options?.notApplied === true) this.notApplied = true
  }
}
