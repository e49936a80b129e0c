/** Every code that this package gives; `docs/reference/errors.md` explains each. */
export const ETCD_LOG_ERROR_CODES = [
  // No member of etcd answered, or etcd has no majority. Nothing was changed. Cause: Members or the network are down. Remedy: See whether they run, then try again.
  'ETCD_UNREACHABLE',
  // Etcd and this manager do not trust each other's certificates. Cause: Another root, another name, or an expired certificate. Remedy: Check roots, names and certificates.
  'ETCD_UNTRUSTED',
  // Etcd refused the request. Cause: Missing permissions of this manager, or lower limits. Remedy: Read the log of etcd.
  'ETCD_REFUSED',
  // The quota of etcd is used up. Nothing was written, and reading still works. Cause: The quota is small, or the history is never compacted. Remedy: Compact and defragment etcd, then clear its alarm.
  'ETCD_FULL',
  // Etcd has forgotten the revision that was asked for. Cause: Another client compacts etcd often. Remedy: Read the
  // newest revision. `follow` does so by itself.
  'ETCD_COMPACTED',
  // An answer of etcd has an unknown form, or more than 16 MiB. Cause: Another version of etcd, or another service at this address. Remedy: Check the address and the version.
  'ETCD_ANSWER_INVALID',
  // Another manager wrote first. Nothing was changed. Cause: Two managers decided at the same time. Remedy: Read what it wrote, and decide again.
  'LOG_CONFLICT',
  // Etcd did not answer. The change may be made or not. Cause: Etcd lost its majority during the change. Remedy: Read the log to see whether the change is there. Give `at` when you try again.
  'APPEND_UNKNOWN',
  // The log in etcd is older than what this manager has seen. Cause: Etcd was restored from a backup, or an attacker
  // set it back. Remedy: Restore the newest state. To accept the old one, start each manager with
  // `--accept-rolled-back-log`; in a program, open the log without the remembered head.
  'LOG_ROLLED_BACK',
  // No other manager confirms the new data key of the log. Cause: A manager was removed or locked while this one was away. Remedy: Start a manager that was there. Without one, start this one with `--accept-rolled-back-log`; in a program, open the log with the pin of a manager that you trust.
  'LOG_UNCONFIRMED',
  // This manager is not the leader any more. Nothing was written. Cause: It was silent for longer than its lease. Remedy: Stop the work, and campaign again.
  'LEADERSHIP_LOST',
  // A log in etcd does not have this operation. Cause: Hard state or locking belongs to a log on disk. Remedy: Leave it out.
  'OPERATION_NOT_SHARED',
  // The manager is not a member of the log, or is the last one. Cause: It was removed, or never admitted. Remedy: Let a member admit it.
  'MEMBER_UNKNOWN',
  // The member with this id has another box key. Cause: A manager came back with a new key. Remedy: Remove the member first.
  'MEMBER_EXISTS',
  // The box key does not open what is meant for this member. Cause: The key file is another one. Remedy: Give the key that was admitted, or remove the manager and admit it again.
  'MEMBER_KEY_WRONG',
  // The list of managers in etcd is damaged, or a stranger wrote it. Cause: Another client can write to etcd. Remedy:
  // Find out who can write to etcd, and restore it from a backup.
  'ROSTER_NOT_AUTHENTIC',
] as const

/** What an {@link EtcdLogError} can say. The set is closed: a `switch` over it is checked for completeness. */
export type EtcdLogErrorCode = (typeof ETCD_LOG_ERROR_CODES)[number]

/**
 * What can go wrong because the log is shared and lies in etcd. What a log on disk can say as well is a `RaftLogError`
 * with the same code as there (`LOG_GAP`, `RECORD_NOT_AUTHENTIC`, `ENTRY_TOO_LARGE`, `LOG_CLOSED` and so on).
 *
 * Messages carry the violated rule, lengths, indices and revisions, never a key or an entry.
 */
export class EtcdLogError extends Error {
  override readonly name = 'EtcdLogError'
  readonly code: EtcdLogErrorCode
  constructor(code: EtcdLogErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}
