import { type RestoredBackup, restoreBackup } from '../../backup/restore-backup.ts'
import type { KeyWrapper } from '../../ports.ts'
import { type LogOptions, logParts } from '../open-log.ts'

/** Where to restore to, and what opens the backup. */
export interface RestoreLogOptions extends Omit<LogOptions, 'anchoring'> {
  /** Opens the backup's key; `wrapper` is what the data keys of the restored log are wrapped with. */
  readonly backupWrapper: KeyWrapper
  /** The digest that was noted when it was made; another backup is refused. */
  readonly digest?: Uint8Array
  readonly signal?: AbortSignal
}

/**
 * Makes a log out of a backup, in a directory that is absent or empty; see `restoreBackup` for what holds meanwhile.
 *
 * - **Always give the digest** with age. Recipients are public, so an attacker can forge a backup for them.
 * - **A restored Raft node** has forgotten its votes. Let it join as a new member, unless you restore the whole
 *   cluster.
 * - **The anchor** of the original refuses the restored log, until you accept it by its epoch.
 *
 * @param source - Say `readBackupFile`.
 * @throws RaftLogError `LOG_EXISTS`, `LOG_FOREIGN`, `KEYS_WRONG`, `BACKUP_MALFORMED`, `BACKUP_TRUNCATED`,
 * `BACKUP_NOT_AUTHENTIC`, `RECORD_UNSUPPORTED_VERSION`, and what creating a log throws.
 *
 * @example
 * ```js no-run needs a log, and keys of age
 * const wrapper = ageWrapper({ recipients: ['age1…'] }) // or another key wrapper
 * const parts = { clusterId, logId, keys, wrapper, suite: nodeCipherSuite, random: systemRandom, now: Date.now() }
 * const { digest } = await writeBackupFile('node-1.backup', createBackup(log, parts))
 *
 * const place = { directory, clusterId, logId: 'node-2', keys: freshKeys, wrapper: newWrapper }
 * const backupWrapper = ageWrapper({ identities: ['AGE-SECRET-KEY-…'] })
 * await restoreLog(readBackupFile('node-1.backup'), { ...place, backupWrapper, digest })
 * ```
 */
export async function restoreLog(
  source: AsyncIterable<Uint8Array>,
  options: RestoreLogOptions,
): Promise<RestoredBackup> {
  return await restoreBackup(source, { ...options, wrapper: options.backupWrapper, log: logParts(options) })
}
