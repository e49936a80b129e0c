import { readFileSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { createGate, type Gate } from '@leastwise/base'
import {
  ClusterError,
  loadRecoveryKey,
  lockDataDirectory,
  prepareDataDirectory,
  saveRecoveryKey,
} from '@leastwise/contract'
import { type HeldDirectory, systemFiles } from '@leastwise/mtls/key-file/files.ts'
import { openMetadataVerifiedMarker } from '@leastwise/peer'
import { resolveDataDirectory } from '@leastwise/storage/directory/adopt-directory.ts'
import { retryUntilDirectoryFree } from '@leastwise/storage/directory/wait-for-directory.ts'
import type { NodeSettings } from '../settings/node-settings.ts'
import type { IdentityStore, NodeStorage } from '../settings/node-storage.ts'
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

const guardIdentity = (store: IdentityStore, { guard }: Gate): IdentityStore => ({
  load: guard(store.load),
  save: guard(store.save),
  loadJoiningKey: guard(store.loadJoiningKey),
  saveJoiningKey: guard(store.saveJoiningKey),
  loadRecord: store.loadRecord,
  saveRecord: guard(store.saveRecord),
  deleteState: guard(store.deleteState),
})

/** Opens and locks a node's data directory. Creates the directory if it does not exist. */
export async function openNodeDirectory(settings: NodeSettings): Promise<NodeStorage> {
  const directory = resolveDataDirectory(settings.directory)
  let removeIfNew: (() => void) | null = prepareDataDirectory(directory, 'node')
  let held: HeldDirectory | null | undefined
  let unlock: (() => void) | undefined
  let programs: NodePrograms | undefined
  const release = async (): Promise<void> => {
    await Promise.resolve(programs?.close()).finally(() => {
      unlock?.()
      held?.close?.()
      removeIfNew?.()
    })
  }
  try {
    // The directory is accessed through an open descriptor. Otherwise a task of the same user could rename a parent
    // directory, and so obtain the node's next key.
    held = await systemFiles.hold?.(directory)
    const path = held?.path ?? resolve(directory)
    // After `close`, another directory may get the same descriptor. So each write passes this gate.
    const gate = createGate(() => new ClusterError('NODE_CLOSED', 'the node was closed; open it again'))
    const { guard } = gate
    unlock = await retryUntilDirectoryFree(
      settings,
      async () => await lockDataDirectory(path, directory, settings.observer?.onConnection),
    )
    programs = await settings.openPrograms?.(settings, path)
    const identity = await openIdentityFiles(path)
    const managersFile = join(path, MANAGERS_FILE)
    const [marker, lastUse] = [openMetadataVerifiedMarker(path), openLastProofUse(path)]
    let history: TaskHistory | undefined
    return {
      path,
      guard,
      programs,
      identity: guardIdentity(identity, gate),
      trustMarker: { ...marker, set: guard(marker.set) },
      lastProofUse: {
        ...lastUse,
        note: (now) => {
          if (gate.isOpen()) lastUse.note(now)
        },
      },
      loadManagers: () => readManagers(managersFile),
      saveManagers: guard(async (named) => {
        const addresses = named.map((manager) => manager.address)
        if (addresses.join() !== readManagers(managersFile).join()) await replaceJsonFile(managersFile, addresses)
      }),
      openIdentityState: async (credentials) => {
        // The directory is now in use, so a later failure must not remove it.
        removeIfNew = null
        const recoveryFile = await openNodeKeyFile(join(path, 'recovery.key'))
        const recoveryKey = await loadRecoveryKey(recoveryFile)
        const evictions = await openEvictions(path, credentials, settings, guard)
        const { keep, read, isOwed, setOwed } = openSignedLists(path)
        history = await openTaskHistory(path)
        const { begin, cancel, end } = history
        return {
          evictions,
          signedLists: {
            keep: guard(keep),
            read: guard(read),
            isOwed: () => gate.isOpen() && isOwed(),
            setOwed: guard(setOwed),
          },
          history: { ...history, begin: guard(begin), cancel: guard(cancel), end: guard(end) },
          recoveryKey,
          saveRecoveryKey: guard(async (key) => await saveRecoveryKey(recoveryFile, key)),
        }
      },
      close: async (end) => {
        try {
          await gate.close()
          await history?.close()
          if (end !== 'evicted') return
          rmSync(join(path, 'node.key'), { force: true })
          await identity.deleteState()
        } finally {
          await release()
        }
      },
    }
  } catch (error) {
    await release()
    throw error
  }
}
