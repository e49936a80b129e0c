import { BYTES, copyBytes, limit, type Rules, readOptions } from '@leastwise/base'
import { RaftLogError } from '../errors.ts'
import { SIGNAL, SUITE, WRAPPER } from '../port-rules.ts'
import type { CipherSuite, KeyWrapper } from '../ports.ts'
import type { BackupHeader } from './backup-header.ts'
import { checkNoted } from './backup-part.ts'
import { walkBackup } from './walk-backup.ts'

/** The result of {@link verifyBackup}. */
export interface VerifiedBackup {
  /**
   * How much was verified:
   *
   * - `all`: every byte was decrypted and authenticated. This only shows that the author could encrypt a key for the
   *   wrapper. With age recipients, anyone can do that.
   * - `structure`: no key was given. The backup is complete and in order, and matches the digest at its end.
   */
  readonly proven: 'all' | 'structure'
  readonly header: BackupHeader
  readonly digest: Uint8Array<ArrayBuffer>
  readonly parts: number
  /** The names of the additional files in the backup. Null if it was verified without its key. */
  readonly companions: readonly string[] | null
}

/** Options of {@link verifyBackup}. */
export interface VerifyBackupOptions {
  readonly suite: CipherSuite
  /** The key wrapper that decrypts the backup's key. Without it, only the structure of the backup is verified. */
  readonly wrapper?: KeyWrapper
  /** The digest from the backup's receipt. With it, any change of the backup is detected, even without the key. */
  readonly digest?: Uint8Array
  readonly signal?: AbortSignal
}

const VERIFY_OPTIONS: Rules<VerifyBackupOptions> = {
  suite: SUITE,
  wrapper: limit(WRAPPER),
  digest: limit(BYTES),
  signal: SIGNAL,
}

/**
 * Verifies a backup without restoring it. It reads the whole backup, in constant memory.
 *
 * Without `wrapper`, it detects truncation, reordering and accidental damage. To detect an attacker who also recomputes
 * the digest in the file, pass `wrapper` or the `digest` from the receipt.
 *
 * @throws {@link RaftLogError} `BACKUP_MALFORMED`, `BACKUP_TRUNCATED`, `BACKUP_NOT_AUTHENTIC`, `KEYS_WRONG`, or
 *   `RECORD_UNSUPPORTED_VERSION`.
 *
 * @example
 * ```ts
 * import { clearWrapper, createBackup, unlockKeyWrapper, verifyBackup } from 'leastwise/raftlog'
 * import { createLog, fileKeyStore, nodeCipherSuite as suite, systemRandom } from 'leastwise/raftlog/node'
 *
 * const ids = { clusterId: 'my-cluster', logId: 'node-1', keys: fileKeyStore('keys') }
 * await using log = await createLog({ ...ids, directory: 'log', wrapper: clearWrapper })
 * const wrapper = unlockKeyWrapper(systemRandom.bytes(32), systemRandom)
 * const backup = createBackup(log, { ...ids, wrapper, suite, random: systemRandom, now: Date.now() })
 *
 * const { proven } = await verifyBackup(backup, { suite, wrapper }) // or a result of `readBackupFile`
 * assert.equal(proven, 'all')
 * ```
 */
export async function verifyBackup(
  source: AsyncIterable<Uint8Array>,
  options: VerifyBackupOptions,
): Promise<VerifiedBackup> {
  const { suite, wrapper = null, digest: noted, signal } = readOptions('verifyBackup', options, VERIFY_OPTIONS)
  const expected = copyBytes(noted)
  let header: BackupHeader | null = null
  let digest: Uint8Array<ArrayBuffer> | null = null
  const names: string[] = []
  // With the key, `walkBackup` yields no step for the end part, so count that part here.
  let parts = wrapper === null ? 0 : 1
  for await (const step of walkBackup(source, { suite, wrapper, signal })) {
    if (step.kind === 'header') header = step.header
    else if (step.kind === 'end') digest = step.digest
    else parts += 1
    if (step.kind === 'companion') names.push(step.companion.name)
  }
  if (header === null || digest === null)
    throw new RaftLogError('BACKUP_TRUNCATED', 'the backup is empty; copy it again')
  checkNoted(digest, expected)
  return wrapper === null
    ? { proven: 'structure', header, digest, parts, companions: null }
    : { proven: 'all', header, digest, parts, companions: names }
}
