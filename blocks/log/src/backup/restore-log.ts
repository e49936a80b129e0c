import { BYTES, limit, type Rules, readOptions } from '@leastwise/base'
import { SIGNAL, WRAPPER } from '@leastwise/raftlog/port-rules.ts'
import type { KeyWrapper } from '@leastwise/raftlog/ports.ts'
import { type RestoredBackup, restoreBackup } from '../log/restore-backup.ts'
import { LOG_OPTIONS, type LogOptions, logParts, refuseUnfitPlace } from '../open/open-log.ts'

/** Options of {@link restoreLog}: those of the log to create, and those that open the backup. */
export interface RestoreLogOptions extends Omit<LogOptions, 'anchoring'> {
  /** The key wrapper that decrypts the backup's key. The option `wrapper` encrypts the data key of the new log. */
  readonly backupWrapper: KeyWrapper
  /** The digest from the backup's receipt. A backup with another digest is refused. */
  readonly digest?: Uint8Array
  readonly signal?: AbortSignal
}

const { anchoring: _anchoring, ...PLACE_OPTIONS } = LOG_OPTIONS
const RESTORE_OPTIONS: Rules<RestoreLogOptions> = {
  ...PLACE_OPTIONS,
  backupWrapper: WRAPPER,
  digest: limit(BYTES),
  signal: SIGNAL,
}

/**
 * Restores a backup as a new log, in a directory that is empty or does not exist. The log cannot be opened before the
 * restore is complete. If the restore is interrupted, run it again.
 *
 * - **Always pass `digest`** with age. Recipients are public, so an attacker can forge a backup for them.
 * - **A restored Raft node** has lost its latest votes. Let it join as a new member, unless you restore the whole
 *   cluster.
 * - **The rollback anchor** of the original refuses the restored log, until you accept it with `acceptRolledBackLog`.
 *
 * @param source - The bytes of the backup, for example from `readBackupFile`.
 * @throws RaftLogError `LOG_EXISTS`, `LOG_FOREIGN`, `KEYS_WRONG`, `BACKUP_MALFORMED`, `BACKUP_TRUNCATED`,
 *   `BACKUP_NOT_AUTHENTIC`, `RECORD_UNSUPPORTED_VERSION`, and the errors of `createLog`.
 *
 * @example
 * ```ts
 * import { generateIdentity, identityToRecipient } from 'age-encryption'
 * import { clearWrapper, createBackup } from 'leastwise/raftlog'
 * import { createLog, fileKeyStore, nodeCipherSuite, openLog, systemRandom } from 'leastwise/raftlog/node'
 * import { ageWrapper } from 'leastwise/raftlog/node/parts'
 * import { readBackupFile, restoreLog, writeBackupFile } from 'leastwise/raftlog/node'
 *
 * const original = { clusterId: 'my-cluster', logId: 'node-1', keys: fileKeyStore('keys') }
 * const log = await createLog({ ...original, directory: 'log', wrapper: clearWrapper })
 * await log.append([Buffer.from('one')])
 *
 * const identity = await generateIdentity() // Store it apart from the machine. A backup needs only the recipient.
 * const wrapper = ageWrapper({ recipients: [await identityToRecipient(identity)] }) // or another key wrapper
 * const parts = () => ({ ...original, wrapper, suite: nodeCipherSuite, random: systemRandom, now: Date.now() })
 * const { digest } = await writeBackupFile('node-1.backup', createBackup(log, parts()))
 * await log.close()
 *
 * const ids = { clusterId: 'my-cluster', logId: 'node-2' }
 * const place = { ...ids, directory: 'restored', keys: fileKeyStore('restored-keys'), wrapper: clearWrapper }
 * const backupWrapper = ageWrapper({ identities: [identity] })
 * await restoreLog(readBackupFile('node-1.backup'), { ...place, backupWrapper, digest })
 * const restored = await openLog(place)
 * assert.equal(restored.lastIndex, 1n)
 * await restored.close()
 * ```
 */
export async function restoreLog(
  source: AsyncIterable<Uint8Array>,
  options: RestoreLogOptions,
): Promise<RestoredBackup> {
  const { backupWrapper, digest, signal, ...place } = readOptions('restoreLog', options, RESTORE_OPTIONS)
  refuseUnfitPlace(place)
  const log = logParts(place)
  return await restoreBackup(source, {
    wrapper: backupWrapper,
    log,
    ...(digest && { digest }),
    ...(signal && { signal }),
  })
}
