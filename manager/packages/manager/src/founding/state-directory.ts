import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { ClusterError, syncDirectory } from '@leastwise/contract'
import type { Anchoring } from '@leastwise/log/anchor/anchoring.ts'
import { createLog } from '@leastwise/log/open/open-log.ts'
import { clearWrapper, openKeyFile } from '@leastwise/mtls/key-file/key-file.ts'
import type { KeyWrapper } from '@leastwise/raftlog/ports.ts'
import { resolveDataDirectory } from '@leastwise/storage/directory/adopt-directory.ts'
import { warnOfContainerLayer } from '@leastwise/storage/directory/replaced-places.ts'
import { createManagerKeys } from '../keys/manager-keys.ts'
import { openStore } from '../state/store.ts'
import { createNewCluster, type NewClusterOptions } from './new-cluster.ts'
import { rethrowWithRollbackHint } from './rollback-refusal.ts'

/** The paths of a manager's durable state inside its data directory. */
export const managerStatePathsOf = (
  dataDirectory: string,
): Readonly<Record<'keyFile' | 'lastProof' | 'log' | 'movedLog' | 'sightings' | 'state', string>> => {
  const state = join(dataDirectory, 'state')
  return {
    state,
    keyFile: join(state, 'node.key'),
    lastProof: join(state, 'last-proof'),
    log: join(state, 'log'),
    movedLog: join(state, 'log.moved'),
    sightings: join(state, 'sightings'),
  }
}

export const hasClusterState = (dataDirectory: string): boolean =>
  existsSync(managerStatePathsOf(resolveDataDirectory(dataDirectory)).state)

/**
 * Creates the state directory at the first start of a manager.
 *
 * `make` fills a temporary directory, which is then renamed in one step. So a crash leaves no incomplete cluster, and
 * no root key in an abandoned log.
 *
 * @param purpose - The name of the temporary directory. The remains of a restore prevent a new cluster, because that
 * cluster would look like the restored one.
 * @throws ClusterError `RESTORE_UNFINISHED`
 */
export async function createStateDirectory<T>(
  dataDirectory: string,
  make: (founding: string) => Promise<T>,
  purpose: 'founding' | 'restoring' = 'founding',
): Promise<T> {
  if (purpose === 'founding' && existsSync(join(dataDirectory, 'restoring')))
    throw new ClusterError(
      'RESTORE_UNFINISHED',
      'a restore into this data directory was interrupted; repeat the restore, or use an empty directory for a new cluster',
    )
  const founding = join(dataDirectory, purpose)
  for (const left of ['founding', purpose]) rmSync(join(dataDirectory, left), { recursive: true, force: true })
  mkdirSync(founding, { mode: 0o700 })
  try {
    const made = await make(founding)
    renameSync(founding, managerStatePathsOf(dataDirectory).state)
    syncDirectory(dataDirectory)
    return made
  } catch (error) {
    rmSync(founding, { recursive: true, force: true })
    throw error
  }
}

/** The options for founding a cluster. */
export interface CreateClusterOptions extends NewClusterOptions {
  readonly now: number
  readonly signal: AbortSignal
  /** The rollback anchor, which records the log's position outside the data directory. By default there is none. */
  readonly anchoring?: Anchoring
  /** Encrypts the manager's keys from the first write. By default the keys are not encrypted. */
  readonly wrapper?: KeyWrapper
}

/** Founds a cluster with a log in the manager's own data directory. */
export async function createClusterOnDisk(
  dataDirectory: string,
  { now, wrapper = clearWrapper, ...options }: CreateClusterOptions,
): Promise<void> {
  warnOfContainerLayer(dataDirectory)
  await createStateDirectory(dataDirectory, async (founding) => {
    const { clusterId, nodeId, identity, orders } = await createNewCluster(now, options)
    // The data directory has passed the check of its place. `createLog` would repeat it for a missing folder.
    mkdirSync(join(founding, 'log'), { mode: 0o700 })
    await using file = await openKeyFile(join(founding, 'node.key'))
    const keys = createManagerKeys({ file, wrapper, content: { ...identity, companion: {} } })
    await using log = await createLog({
      directory: join(founding, 'log'),
      clusterId,
      logId: nodeId,
      keys: keys.keyStore,
      wrapper,
      ...(options.anchoring === undefined ? {} : { anchoring: options.anchoring }),
    }).catch(rethrowWithRollbackHint)
    const store = await openStore(log)
    await store.commit(() => orders)
    await log.close()
  })
}
