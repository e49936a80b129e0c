import { existsSync } from 'node:fs'
import { syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import { ClusterError } from '@leastwise/contract'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { parseNodeSubject } from '@leastwise/identity/certificate/names/node-identity.ts'
import { acceptRolledBackLog } from '@leastwise/log/anchor/anchoring.ts'
import type { DerivedKeyWrapper } from '@leastwise/log/keys/derived-wrapper.ts'
import { clearWrapper, type KeyFile, openKeyFile } from '@leastwise/mtls/key-file/key-file.ts'
import type { KeyFileContent } from '@leastwise/mtls/key-file/key-file-content.ts'
import { type LastUseRecord, openLastUseFile } from '@leastwise/peer'
import { managerStatePathsOf } from '../../founding/state-directory.ts'
import { createManagerKeys, decryptKeyFileEntries } from '../../keys/manager-keys.ts'
import { type LastSeenFile, openLastSeenFile } from '../../nodes/last-seen-file.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ManagerSettings } from '../../settings/manager-settings.ts'
import { MEMBERSHIP_ENTRY_NAME } from '../shared/member.ts'
import { openDiskLog } from './disk-log.ts'
import { createFileEngine } from './file-engine.ts'
import { recordRestore } from './record-restore.ts'

/** The log engine, keys and ids that are available after unlocking. */
export interface UnlockedManager extends Pick<ManagerComponents, 'engine' | 'keys' | 'nodeId'> {
  readonly clusterId: string
  readonly sightingsFile: LastSeenFile
  /** Missing for a manager without a data directory. */
  readonly lastProofUse?: LastUseRecord
}

const missingKeyFileError = (): ClusterError =>
  new ClusterError('JOURNAL_UNREADABLE', 'the data directory has no key file; restore it from a backup')

export async function isManagerKeyFileLocked(dataDirectory: string): Promise<boolean> {
  await using file = await openKeyFile(managerStatePathsOf(dataDirectory).keyFile)
  const facts = await file.inspect()
  if (facts === null) throw missingKeyFileError()
  return facts.locked
}

export function readClusterAndNodeId(content: KeyFileContent): { readonly clusterId: string; readonly nodeId: string } {
  const leaf = content.certificateChain === null ? undefined : parseCertificateChain(content.certificateChain)[0]
  if (leaf === undefined)
    throw new ClusterError('JOURNAL_UNREADABLE', 'the key file holds no certificate; restore it from a backup')
  return parseNodeSubject(leaf.subject)
}

/** The options for opening a manager's key file and log. */
export interface UnlockOptions extends Pick<ManagerSettings, 'anchoring' | 'shared' | 'signal'> {
  /**
   * The key wrapper of the unlock key; null if the manager is not locked. The wrapper wipes the unlock key after all
   * keys are decrypted and encrypted again.
   */
  readonly wrapper: DerivedKeyWrapper | null
  readonly now: () => number
  /** If true, a log on a full disk is opened for reading, and takes changes when there is room. */
  readonly mayOpenForReading?: boolean
}

/** Opens the manager's key file and its log. Closing the engine also closes the key file. */
export async function openManager(dataDirectory: string, options: UnlockOptions): Promise<UnlockedManager> {
  const places = managerStatePathsOf(dataDirectory)
  if (existsSync(places.movedLog))
    throw new ClusterError(
      'ENGINE_DIFFERS',
      'this manager has moved into a database; open it with the option store or log of that move, without this directory',
    )
  const file = await openKeyFile(places.keyFile)
  try {
    const opened = await unlock(file, places, options)
    const close = async (): Promise<void> => await opened.engine.close().finally(file.close)
    return { ...opened, engine: { ...opened.engine, close } }
  } catch (error) {
    await file.close()
    throw error
  }
}

async function unlock(
  file: KeyFile,
  places: ReturnType<typeof managerStatePathsOf>,
  { wrapper, shared, anchoring, now, signal, mayOpenForReading = false }: UnlockOptions,
): Promise<UnlockedManager> {
  const used = wrapper ?? clearWrapper
  const content = await file.load(used)
  if (content === null) throw missingKeyFileError()
  // The last save may have ended before its flush, and the log now deletes the files of other keys. A manager on a full
  // disk must still open for reading.
  await syncDirectory(places.state).catch(() => undefined)
  const { clusterId, nodeId } = readClusterAndNodeId(content)
  const keys = createManagerKeys({ file, wrapper: used, content, sealed: await decryptKeyFileEntries(content, used) })
  const sightingsFile = openLastSeenFile(places.sightings)
  const lastProofUse = openLastUseFile(places.lastProof)
  const bytes = keys.companion(MEMBERSHIP_ENTRY_NAME)
  if ((bytes !== null) !== (shared !== null)) {
    throw new ClusterError(
      'ENGINE_DIFFERS',
      bytes === null
        ? 'this manager has its log in its data directory; start it without --engine etcd'
        : 'this manager has its log in etcd; start it with --engine etcd and the addresses',
    )
  }
  if (bytes === null || shared === null) {
    const place = { directory: places.log, clusterId, logId: nodeId }
    const disk = await openDiskLog({ ...place, keys, wrapper, anchoring, mayOpenForReading })
    const { log } = disk
    try {
      // The restore is recorded at every start with `acceptRolledBackLog`. An earlier start may have recorded the accepted
      // rollback when it opened the log, and then crashed before this step.
      if (anchoring?.[acceptRolledBackLog] !== undefined) await recordRestore(log, now())
    } catch (error) {
      await log.close()
      throw error
    }
    return { clusterId, nodeId, keys, sightingsFile, lastProofUse, engine: createFileEngine(log, keys, disk) }
  }
  const engine = await shared.open({ clusterId, nodeId, keys, bytes, wrapper, now, signal })
  return { clusterId, nodeId, keys, sightingsFile, lastProofUse, engine }
}
