import { hideCredentials, recognizeCopiesOf } from '@leastwise/base'

/** All error codes of this package. `docs/reference/errors.md` explains each one. */
export const RAFT_LOG_ERROR_CODES = [
  // The directory is wrong, or the log or its keys were removed, perhaps while it was open. Remedy: Give the right
  // directory, or create the log first. Or restore the whole directory. A new envelope needs `create: true`.
  'LOG_MISSING',
  // The directory already holds a log. Remedy: Open the log, or choose another directory.
  'LOG_EXISTS',
  // Another process has the log open, perhaps in another container. Remedy: Stop the other one. If the message names a
  // container that has ended, remove the file `LOCK`. A journal can wait with `waitForDirectoryMs`. An envelope changes
  // its keys in turn: await each change, and repeat a failed `rotate(key)`. If another envelope has changed them, open
  // it again.
  'LOG_BUSY',
  // The log has stopped, because a write failed. Remedy: Check the disk, then open the log again.
  'LOG_FAILED',
  // The log is closed. Remedy: Open the log again.
  'LOG_CLOSED',
  // Files of two logs or clusters were mixed. Or a journal was opened in the directory of a Raft storage. Remedy: Give
  // the directory of this log.
  'LOG_FOREIGN',
  // A snapshot has replaced these entries, or a file of the log is gone. Remedy: Load the snapshot. If a file is gone,
  // restore a backup.
  'LOG_GAP',
  // A file of the log is damaged, or another program wrote it. Remedy: Restore a backup. Give an envelope only the
  // results of its `encrypt`, as bytes.
  'RECORD_MALFORMED',
  // A part of the log fails authentication: it was changed, moved, repeated, or copied from another log. Remedy:
  // Restore a backup, and find out who can write to this disk.
  // Give an envelope the name with which the record was encrypted.
  // For a journal in a store, [go back to the last whole state](../operations/outages.md#repair-a-damaged-state).
  'RECORD_NOT_AUTHENTIC',
  // A file of the log is truncated, in a way that a crash cannot cause. Remedy: Restore a backup, and find out who can
  // write to this disk.
  'RECORD_TRUNCATED',
  // A later release wrote the log. Remedy: Use the later release.
  'RECORD_UNSUPPORTED_VERSION',
  // The key file lacks the log's data key, because it is an older copy. Remedy: Restore the key file that belongs to
  // the log. For a journal, remove the directory and restore the backup again. If `prune` of an envelope has missed the
  // record, read it with a backup of the keys. If another envelope has rotated the keys, open this one again.
  'RECORD_UNKNOWN_KEY',
  // The keys of the log are locked, and no unlock key was given. Remedy: Give the unlock key.
  'KEYS_LOCKED',
  // The unlock key is an older one, or that of another log. Remedy: Use the unlock key that was set last.
  'KEYS_WRONG',
  // The keys of the log are damaged. Remedy: Restore them from a backup.
  'KEYS_MALFORMED',
  // The entries of one append have more than 16 MiB together. Remedy: Split the value.
  'ENTRY_TOO_LARGE',
  // No space is left on the disk. Remedy: Free some space. A journal then goes on by itself. Open any other log again.
  'DISK_FULL',
  // Other users can write to the directory or read the key file, because of an owner, permissions or a symbolic link.
  // Remedy: Use mode 0700 for the directory, and 0600 for the key file. After a copy without modes, run
  // `chmod -R go= DIRECTORY`.
  'DIRECTORY_UNSAFE',
  // The directory or its parent is missing, permissions are missing, or the file system is read-only. Remedy: Give the
  // process access, or create the parent directory.
  'DIRECTORY_UNWRITABLE',
  // The KMS plug-in does not answer, or there is too little memory to derive a key from the passphrase. Remedy: Start
  // the plug-in, free some memory, or unlock in another way.
  'KEEPER_UNREACHABLE',
  // The service that holds the unlock key is not healthy, or permissions are missing. Remedy: Read the log of the
  // service.
  'KEEPER_REFUSED',
  // The service does not speak the KMS v2 API, or cannot decrypt what it encrypted. Remedy: Give the socket of a
  // plug-in of version 2.
  'KEEPER_ANSWER_INVALID',
  // The wrapped keys do not fit into the 4096 bytes of a key ring. Remedy: Use fewer key wrappers or annotations.
  'KEEPER_WRAPPING_TOO_LARGE',
  // A log cannot be locked with an age recipient, because recipients are public. Remedy: Lock it with an unlock key, a
  // passphrase or a service. Recipients are for backups.
  'KEEPER_PUBLIC',
  // The text is not a whole share of an unlock key, or has white space around it. Remedy: Copy the whole share.
  'SHARE_MALFORMED',
  // A later release made the share. Remedy: Use the later release.
  'SHARE_UNSUPPORTED_VERSION',
  // A character of the share is wrong. Remedy: Compare it with its original.
  'SHARE_DAMAGED',
  // There are too few shares to rebuild the unlock key. Remedy: Collect more shares.
  'SHARES_TOO_FEW',
  // A share is given twice. Remedy: Give each share once.
  'SHARES_REPEATED',
  // The shares belong to different unlock keys. Remedy: Give only shares of one key. The error's field `shares` lists
  // those that do not fit.
  'SHARES_MIXED',
  // A share was forged. Remedy: Leave out the shares that the error's field `shares` lists. If the list is empty, add
  // another valid share.
  'SHARES_WRONG',
  // The log is older than the position that its rollback anchor stores, or differs from it. The error's field
  // `rollback` has both positions. Cause: An old copy of the disk was restored. Remedy: Use the newest copy. To accept
  // the old one, set the symbol `acceptRolledBackLog` in `anchoring` to the epoch in the message. The ready-made
  // manager has `--accept-rolled-back-log`.
  'ROLLED_BACK',
  // The rollback anchor is new or was erased, so it has no record of this log. Remedy: Give the anchor of this log. To
  // trust the disk instead, set the symbol `acceptRolledBackLog` in `anchoring` to 1. The ready-made manager has
  // `--accept-rolled-back-log 1`.
  'ANCHOR_EMPTY',
  // Another process has updated the rollback anchor with another copy of the log. Remedy: Stop one of the processes.
  'ANCHOR_CONFLICT',
  // The rollback anchor, or a quorum of the anchors, cannot be reached. Remedy: Make it available again.
  'ANCHOR_UNREACHABLE',
  // The file is not a rollback anchor, or the peer runs another release. Remedy: Give the right anchor, and run the
  // same release on both sides.
  'ANCHOR_MALFORMED',
  // The file is not a valid backup. Remedy: Use another backup.
  'BACKUP_MALFORMED',
  // The end of the backup is missing. Remedy: Copy it again.
  'BACKUP_TRUNCATED',
  // The backup was changed, or does not have the digest that was given. Remedy: Compare the digest, or use another
  // backup.
  'BACKUP_NOT_AUTHENTIC',
  // A restore into the directory was interrupted. Remedy: Repeat the restore. To begin anew instead, use an empty
  // directory.
  'RESTORE_UNFINISHED',
  // The data directory or a file in it belongs to another user. Cause: One start was with `sudo`, and another was not.
  // Remedy: Run as that user, or choose another directory.
  'DATA_DIRECTORY_FOREIGN',
  // The directory does not exist and is not created. Cause: A volume is not mounted, the directory was deleted, a build
  // would replace it, or no shell has expanded its path. Remedy: Correct the path, or create or restore the directory.
  'DATA_DIRECTORY_MISSING',
  // Every user can write to the directory, and it is not empty. Or a running program of a task would see the new
  // state. Remedy: Check its files and run `chmod 700` on it. For a program, open the state first, or use `hide`.
  'DATA_DIRECTORY_OPEN',
  // The data directory cannot be written, or is a file. Cause: Permissions are missing, or the mount is read-only.
  // Remedy: Give this user write access, or choose another directory.
  'DATA_DIRECTORY_UNWRITABLE',
  // A later release wrote the journal, or the bytes are not from `encodeEvent`. Remedy: Use the release that wrote
  // them.
  'JOURNAL_UNREADABLE',
  // An unlock key was given, but the state was created without one, or its file was replaced. Remedy: If you created it
  // without a key, open it without one and call `lock`.
  'NOT_LOCKED',
  // A snapshot cannot store your application's state, so the log keeps its events, and `lock` of a journal cannot erase
  // a removed value. Cause: `evolve` has put a value into the state that is not plain data, such as `NaN` or an
  // instance of a class. For `lock`, another `version` may also have written the last event. Remedy: Append an event
  // that removes that value. Or raise `version`, and let `migrate` and `evolve` return plain data. After a new
  // `version`, append an event in that version, and call `lock` there.
  'STATE_NOT_KEPT',
  // Your application's states in a manager, or the state of a journal, would take more than 256 MiB, or more heap than
  // the process has. Cause: No event removes data from a state. Or a state holds a value that is not plain data, such
  // as an instance of a class, so the log keeps all its events. Remedy: If the message names such a value, raise
  // `version`, and let `migrate` and `evolve` return plain data. If it names the heap, give Node a larger one.
  // Otherwise commit events that remove data, because only those are accepted.
  'STATE_TOO_LARGE',
  // A higher version of your decider has written this state. Cause: An upgrade is under way, or the program was
  // downgraded. Remedy: Update this program, or use a manager that runs the new version.
  'STATE_TOO_NEW',
  // `evolve` or `migrate` fails on the stored data. `cause` has the error. Cause: The decider was changed, or [an older
  // release](../operations/upgrades.md) stored an event that it cannot apply. Remedy: Correct
  // the function, or [give `recover`](../guides/journals.md#change-the-shape-of-the-state).
  'STATE_UNREADABLE',
  // The text is not one unlock key. Remedy: Copy the whole key as it was printed. Spaces, quotes and line ends around
  // it do no harm.
  'UNLOCK_KEY_MALFORMED',
  // A later release created the unlock key. Remedy: Use that release.
  'UNLOCK_KEY_UNSUPPORTED_VERSION',
  // A call of the application's `store` has failed, or has a wrong result. The change may have been stored. Remedy:
  // Read `cause`, and try again. In a journal, call `sync` first. For an envelope, `keys.load` must return exactly the
  // bytes of `keys.save`. If another envelope has saved first, open this one again.
  'STORE_FAILED',
  // The `store` has lost records that this process has read. Cause: The database was restored, or a replica has
  // answered. Or a driver or a column has changed a record. Remedy: If you have restored the database, open the block
  // or the journal again. Then repeat the lost changes, above all evictions and revocations. Otherwise check that you
  // reach the primary, and [test the store](../operations/outages.md#repair-a-damaged-state) before you restart.
  'STORE_ROLLED_BACK',
] as const

/** The code of a {@link RaftLogError}. The union is complete, so the compiler can check a `switch` over it. */
export type RaftLogErrorCode = (typeof RAFT_LOG_ERROR_CODES)[number]

/** The location of an error in a log's files: a file name without its directory, and a byte offset in that file. */
export interface RecordPlace {
  readonly file: string
  readonly offset: number
}

/** A position in a log, both as a location in its files and as the last entry up to that location. */
export interface RollbackPlace {
  /** The sequence number of the segment file. `offset` is a byte offset in that file. */
  readonly sequence: bigint
  readonly offset: number
  /** The index of the last entry before `offset`. `term` is the term of that entry. */
  readonly index: bigint
  readonly term: bigint
}

/** The details of a `ROLLED_BACK` error: how the log differs from the position that its rollback anchor stores. */
export interface Rollback {
  /**
   * - `older`: the log ends before the anchor's position.
   * - `forked`: the log has different content at that position.
   * - `keys`: the key ring is not the one that was saved last.
   */
  readonly kind: 'older' | 'forked' | 'keys'
  readonly anchored: RollbackPlace
  /** The end of the log on disk. Null if there is no log, or if its key ring was refused before it was read. */
  readonly found: RollbackPlace | null
  /** The current epoch of the anchor. To accept the log, set `acceptRolledBackLog` to `epoch + 1`. */
  readonly epoch: number
}

/** Options of a {@link RaftLogError}. */
export interface RaftLogErrorOptions extends ErrorOptions {
  readonly place?: RecordPlace
  readonly shares?: readonly number[]
  readonly rollback?: Rollback
}

/**
 * The error class of this package. A message can contain the violated rule, lengths, indices and file names, but never
 * a key or the content of an entry. Data with a wrong key, with a flipped bit or at a wrong position all give the same
 * code, `RECORD_NOT_AUTHENTIC`.
 */
export class RaftLogError extends Error {
  static {
    recognizeCopiesOf(RaftLogError, 'RaftLogError')
  }

  override readonly name = 'RaftLogError'
  readonly code: RaftLogErrorCode
  /** The file and offset of the damage. Null if the error is not about one location. */
  readonly place: RecordPlace | null
  /**
   * For an error about shares of an unlock key: the positions of the faulty shares in the given list, counted from 1.
   * Empty if no share can be identified as faulty.
   */
  readonly shares: readonly number[]
  /** The details of a `ROLLED_BACK` error, or null. */
  readonly rollback: Rollback | null
  constructor(code: RaftLogErrorCode, message: string, options?: RaftLogErrorOptions) {
    super(hideCredentials(message), options)
    this.code = code
    this.place = options?.place ?? null
    this.shares = options?.shares ?? []
    this.rollback = options?.rollback ?? null
  }
}

export const unsupportedVersion = (what: string, version: number, options?: RaftLogErrorOptions): RaftLogError =>
  new RaftLogError(
    'RECORD_UNSUPPORTED_VERSION',
    `${what} has version ${version}; upgrade Leastwise to read it`,
    options,
  )
