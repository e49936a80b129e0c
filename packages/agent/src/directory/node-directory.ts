import { readFileSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { resolveDataDirectory, retryUntilDirectoryFree } from '@leastwise/base/node'
import { loadRecoveryKey, lockDataDirectory, prepareDataDirectory, saveRecoveryKey } from '@leastwise/contract'
import { systemFiles } from '@leastwise/identity/node/internal'
import { openMetadataVerifiedMarker } from '@leastwise/peer'
import type { NodeSettings } from '../settings/node-settings.ts'
import type { NodeStorage } from '../settings/node-storage.ts'
import type { NodePrograms } from '../tasks/program-port.ts'
import { openTaskHistory, type TaskHistory } from '../tasks/task-history.ts'
import { openEvictions } from './evictions.ts'
import { openIdentityFiles, openNodeKeyFile, replaceJsonFile } from './identity-store.ts'
import { openLastProofUse } from './last-proof.ts'
import { openSignedLists } from './signed-lists.ts'

const MANAGERS_FILE = 'managers.json'

/** Reads the managers that the node learned of earlier. The file is only a cache, so invalid content is ignored. */
function readManagers(path: string): readonly string[] {
  try {
    const kept: unknown = JSON.parse(readFileSync(path, 'utf8'))
    return Array.isArray(kept) ? kept.filter((address) => typeof address === 'string') : []
  } catch {
    // The file does not exist yet, or is damaged.
    return []
  }
}

export const readStoredManagers = (directory: string): readonly string[] =>
  readManagers(join(resolveDataDirectory(directory), MANAGERS_FILE))

/** Opens and locks a node's data directory. Creates the directory if it does not exist. */
export async function openNodeDirectory(settings: NodeSettings): Promise<NodeStorage> {
  const directory = resolveDataDirectory(settings.directory)
  let removeIfNew: (() => void) | null = prepareDataDirectory(directory, 'node')
  let unlock: (() => void) | undefined
  let programs: NodePrograms | undefined
  const release = async (): Promise<void> => {
    await Promise.resolve(programs?.close()).finally(() => {
      unlock?.()
      removeIfNew?.()
    })
  }
  try {
    // The directory is accessed through an open handle. Otherwise a task of the same user could rename a parent
    // directory, and so obtain the node's next key. The handle closes when `held` is garbage-collected, so `close`
    // refers to `held`.
    const held = (await systemFiles.hold?.(directory)) ?? { path: resolve(directory) }
    const { path } = held
    unlock = await retryUntilDirectoryFree(
      settings,
      async () => await lockDataDirectory(path, directory, settings.observer?.onConnection),
    )
    programs = await settings.openPrograms?.(settings, path)
    const identity = await openIdentityFiles(path)
    const managersFile = join(path, MANAGERS_FILE)
    let history: TaskHistory | undefined
    return {
      path,
      programs,
      identity,
      trustMarker: openMetadataVerifiedMarker(path),
      lastProofUse: openLastProofUse(path),
      loadManagers: () => readManagers(managersFile),
      saveManagers: async (named) => {
        const addresses = named.map((manager) => manager.address)
        if (addresses.join() !== readManagers(managersFile).join()) await replaceJsonFile(managersFile, addresses)
      },
      openIdentityState: async (credentials) => {
        // The directory is now in use, so a later failure must not remove it.
        removeIfNew = null
        const recoveryFile = await openNodeKeyFile(join(path, 'recovery.key'))
        const recoveryKey = await loadRecoveryKey(recoveryFile)
        const evictions = await openEvictions(path, credentials, settings)
        history = await openTaskHistory(path)
        return {
          evictions,
          signedLists: openSignedLists(path),
          history,
          recoveryKey,
          saveRecoveryKey: async (key) => {
            await saveRecoveryKey(recoveryFile, key)
          },
        }
      },
      close: async (end) => {
        await history?.close()
        if (end === 'evicted') {
          rmSync(join(held.path, 'node.key'), { force: true })
          await identity.deleteState()
        }
        await release()
      },
    }
  } catch (error) {
    await release()
    throw error
  }
}
