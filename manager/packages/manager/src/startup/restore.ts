import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { checkHasProperty } from '@leastwise/base'
import {
  ClusterError,
  errorCodeOf,
  extractCredential,
  operatorSocketPath,
  prepareDataDirectory,
  type RadiusStep,
  refuseUndefinedOptions,
  validateOptions,
} from '@leastwise/contract'
import { readBackupFile } from '@leastwise/log/backup/backup-file.ts'
import { restoreLog } from '@leastwise/log/backup/restore-log.ts'
import { openLog } from '@leastwise/log/open/open-log.ts'
import { openKeyFile } from '@leastwise/mtls/key-file/key-file.ts'
import { verifyBackup } from '@leastwise/raftlog/backup/verify-backup.ts'
import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'
import type { KeyStore } from '@leastwise/raftlog/ports.ts'
import { resolveDataDirectory } from '@leastwise/storage/directory/adopt-directory.ts'
import { acquireSocketLock, translateSocketError } from '@leastwise/storage/directory/socket-lock.ts'
import type { Store } from '@leastwise/storage/stores/store.ts'
import { createStateDirectory, hasClusterState } from '../founding/state-directory.ts'
import { createWrapperFromUnlockKeyInput } from '../keys/lock-wrapper.ts'
import { BACKUP_IDENTITY_ENTRY_NAME, decodeManagerIdentity } from '../keys/manager-identity-codec.ts'
import { LOG_KEYRING_NAME } from '../keys/manager-keys.ts'
import { isReplicaLog, type ReplicaLog } from '../settings/replica-log.ts'
import type { SharedLog } from '../settings/shared-log.ts'
import { recordRestore } from '../stores/disk/record-restore.ts'
import { checkEtcdHasNoCluster, claimCluster } from '../stores/etcd/cluster-claim.ts'
import { connectOrThrowUsageError } from '../stores/etcd/etcd-client.ts'
import { moveIntoEtcd } from '../stores/etcd/move-into-etcd.ts'
import { encodeLogMembership } from '../stores/etcd/own-membership.ts'
import { moveIntoDatabase, restoreIntoDatabase } from '../stores/replicas/restore-replicas.ts'
import { MEMBERSHIP_ENTRY_NAME } from '../stores/shared/member.ts'

/** The manager that was restored from a backup. */
export interface Restored {
  readonly clusterId: string
  readonly nodeId: string
  /** Index of the last entry of the log. */
  readonly entries: number
  /** What you must check, because the changes since the backup are lost. The list is empty after a move. */
  readonly steps: readonly RadiusStep[]
}

/** Options of `restoreManager`. */
export interface RestoreOptions {
  /** The path of the backup file. Omit it only to move `directory` into PostgreSQL or a store. */
  readonly file?: string
  /**
   * The data directory for the restored manager. The directory must not already hold a manager. With `postgresLog` or
   * `store`, pass either `file` or `directory`. The stopped manager in that directory then moves into the database, and can no
   * longer start in the directory. Destroy the directory afterwards, because it still holds the keys and secrets.
   */
  readonly directory?: string
  /**
   * The unlock key under which the backup was made. If a manager without an unlock key moves into a database, this key
   * becomes the manager's unlock key.
   */
  readonly unlockKey: string | Uint8Array
  /**
   * The digest that `backup` returned. Without a digest, every backup under this unlock key is accepted, even an older
   * one.
   */
  readonly digest?: string
  /**
   * An empty etcd or database for the log: `etcdLog(…)` or `postgresLog(…)`. By default the log goes into the
   * directory.
   */
  readonly log?: ReplicaLog | SharedLog
  /** Your own store, in place of `log`. It must hold no manager. */
  readonly store?: Store
  readonly signal?: AbortSignal
}

/**
 * Parses the digest that `backup` returned. The digest may be in upper or lower case, and may be in quotes. Spaces,
 * colons or hyphens may separate groups of digits.
 */
export function parseDigest(text: string): Uint8Array {
  const digits = text.replaceAll(/[\s:"'`\u200b-]/g, '').replace(/^0x/i, '')
  if (!/^[0-9a-f]{64}$/i.test(digits))
    throw new ClusterError('USAGE', 'the digest does not have 64 hexadecimal digits; copy it as backup printed it')
  return Uint8Array.from(Buffer.from(digits, 'hex'))
}

function validateRestoreOptions(options: RestoreOptions): RestoreOptions {
  const { log, store } = Object(options) as RestoreOptions
  const isReplica = isReplicaLog(log) || store !== undefined
  validateOptions('restoreManager', options, {
    digest: 'a string?',
    directory: isReplica ? 'the path of a directory?' : 'the path of a directory',
    file: isReplica ? 'the path of a file?' : 'the path of a file',
    log: 'an object?',
    signal: 'an AbortSignal?',
    store: 'an object?',
    unlockKey: 'a string or bytes',
  })
  // An `undefined` digest may come from an unset variable. That value is refused, so that it does not disable the
  // digest check.
  refuseUndefinedOptions('restoreManager', options)
  if (log !== undefined) checkHasProperty('restoreManager', 'as log etcdLog(…)', log, 'connect')
  return options
}

/**
 * Locks the directory against a second restore, which would delete the files of this restore. Returns null if another
 * process has the lock.
 */
async function lockDirectory(dataDirectory: string): Promise<(() => void) | null> {
  try {
    return await acquireSocketLock(operatorSocketPath(dataDirectory))
  } catch (error) {
    // If the directory's path is too long for the lock's socket, the restore runs without the lock. The operator must
    // then move the directory to a shorter path before the manager's first start.
    if (errorCodeOf(error) === 'SOCKET_PATH_TOO_LONG') return () => undefined
    throw translateSocketError(error, dataDirectory, ClusterError)
  }
}

/**
 * Restores a manager from a backup into a data directory that holds no manager. The manager is locked with the unlock
 * key of the backup. The log goes into the directory, or into an etcd that holds no cluster. The location of the
 * original log does not matter.
 *
 * The whole backup is verified before any restored data is moved to its final location.
 *
 * @throws {@link ClusterError} `ALREADY_FOUNDED`, `CLUSTER_EXISTS`
 */
async function restoreDirectory(
  file: string,
  directory: string,
  shared: SharedLog | undefined,
  options: Pick<RestoreOptions, 'digest' | 'unlockKey'> & { readonly signal: AbortSignal },
): Promise<Restored> {
  const { unlockKey, signal } = options
  const noted = options.digest === undefined ? null : parseDigest(options.digest)
  const wrapper = createWrapperFromUnlockKeyInput(new TextEncoder().encode(extractCredential('unlock key', unlockKey)))
  const dataDirectory = resolveDataDirectory(directory)
  const removeNewDirectory = prepareDataDirectory(dataDirectory)
  try {
    const release = hasClusterState(dataDirectory) ? null : await lockDirectory(dataDirectory)
    using _lock = release === null ? null : { [Symbol.dispose]: release }
    if (release === null || hasClusterState(dataDirectory))
      throw new ClusterError(
        'ALREADY_FOUNDED',
        'the data directory holds a manager, or another process is making one there; restore into another directory',
      )
    await using etcd = shared === undefined ? null : connectOrThrowUsageError(shared.connect)
    if (etcd !== null) await checkEtcdHasNoCluster(etcd, { signal })
    const restoreInto = async (founding: string): Promise<Restored> => {
      const verified = await verifyBackup(readBackupFile(file), {
        suite: nodeCipherSuite,
        wrapper,
        signal,
        ...(noted === null ? {} : { digest: noted }),
      })
      const { clusterId, logId, last } = verified.header
      // The file is read a second time. The digest ensures that it is still the file that was verified.
      const { digest } = verified
      let steps: Restored['steps'] = []
      let ring: Uint8Array | null = null
      const keys: KeyStore = {
        load: () => Promise.resolve(ring),
        save: (bytes) => {
          ring = Uint8Array.from(bytes)
          return Promise.resolve()
        },
      }
      const directory = join(founding, 'log')
      // The data directory has passed the check of its place. `restoreLog` would repeat it for a missing folder.
      mkdirSync(directory, { mode: 0o700 })
      const place = { directory, clusterId, logId, keys, wrapper }
      const { companions } = await restoreLog(readBackupFile(file), {
        ...place,
        backupWrapper: wrapper,
        digest,
        signal,
      })
      const node = companions.find(({ name }) => name === BACKUP_IDENTITY_ENTRY_NAME)
      const identity = decodeManagerIdentity(node?.bytes ?? new Uint8Array(0))
      const save = async (companion: Readonly<Record<string, Uint8Array>>): Promise<void> => {
        await using keyFile = await openKeyFile(join(founding, 'node.key'))
        await keyFile.save({ ...identity, companion }, wrapper)
      }
      const log = await openLog(place)
      const own = await (async () => {
        // A backup of replicas has the manager's key in the cluster's state. The `replicas` command removes that key
        // from the state, because after the restore the key must be stored only in the key file.
        steps = await recordRestore(log, Date.now(), { part: 'replicas', command: null })
        return etcd === null ? null : await moveIntoEtcd(log, { etcd, clusterId, nodeId: logId, signal })
      })().finally(log.close)
      const restored = { clusterId, nodeId: logId, entries: Number(last.index), steps }
      if (etcd === null || own === null) {
        const kept = await keys.load()
        if (kept === null) throw new ClusterError('INTERNAL', 'the restored log has no keys')
        await save({ [LOG_KEYRING_NAME]: kept })
        return restored
      }
      rmSync(directory, { recursive: true })
      await save({ [MEMBERSHIP_ENTRY_NAME]: await encodeLogMembership(own, wrapper) })
      // Registering the cluster in etcd is the last step, as for a new cluster. Data from a crash before this step does
      // not block the next attempt.
      await claimCluster(etcd, clusterId, { signal })
      return restored
    }
    return await createStateDirectory(dataDirectory, restoreInto, 'restoring')
  } catch (error) {
    removeNewDirectory()
    throw error
  }
}

/** `restoreManager` in `opening.ts` loads and calls this function, and has the full documentation. */
export async function restoreManager(given: RestoreOptions): Promise<Restored> {
  const options: RestoreOptions =
    validateRestoreOptions(given).store === undefined
      ? given
      : (await import('../stores/host/store-log.ts')).withStoreAsLog('restoreManager', given)
  const { file = '', directory = '', log, signal = new AbortController().signal } = options
  if (!isReplicaLog(log)) return await restoreDirectory(file, directory, log, { ...options, signal })
  if ((file === '') === (directory === '') || (file === '' && options.digest !== undefined))
    throw new TypeError('restoreManager: for a database, give either a file with its digest, or a directory to move')
  const destination = { log, unlockKey: extractCredential('unlock key', options.unlockKey), signal }
  // The key is validated before anything is renamed.
  createWrapperFromUnlockKeyInput(Buffer.from(destination.unlockKey)).forget()
  let steps: Restored['steps'] = []
  const unpack = async (into: string): Promise<void> => {
    steps = (await restoreDirectory(file, into, undefined, { ...options, ...destination })).steps
  }
  const moving = file === '' ? moveIntoDatabase(directory, destination) : restoreIntoDatabase(unpack, destination)
  const { clusterId, nodeId, index } = await moving
  return { clusterId, nodeId, entries: Number(index), steps }
}
