import { readFileSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { resolveDataDirectory, retryUntilDirectoryFree, systemClock } from '@leastwise/base/node'
import { loadRecoveryKey, lockDataDirectory, prepareDataDirectory, saveRecoveryKey } from '@leastwise/contract'
import { systemFiles } from '@leastwise/identity/node'
import { openMetadataVerifiedMarker } from '@leastwise/peer'
import type { SignedPolicy } from '@leastwise/peer/node-trust'
import type { NodeCredentials } from '@leastwise/swarm'
import { formatManagerAddresses, joinAgain, loadIdentityOrJoin } from '../joining/node-identity.ts'
import type { NodeSettings, NodeStorage, OpenTrustPolicy } from '../settings/node-settings.ts'
import type { NodePrograms } from '../tasks/program-port.ts'
import { openTaskHistory } from '../tasks/task-history.ts'
import { openEvictions } from './evictions.ts'
import { openIdentityFiles, openNodeKeyFile, replaceJsonFile } from './identity-store.ts'

/** Adds the managers that the node learned of earlier. The file is only a cache, so invalid content is ignored. */
function loadKnownManagers(path: string, given: readonly [string, ...string[]]): readonly [string, ...string[]] {
  try {
    const kept: unknown = JSON.parse(readFileSync(path, 'utf8'))
    if (Array.isArray(kept))
      return [
        ...given,
        ...kept.filter((address): address is string => typeof address === 'string' && !given.includes(address)),
      ]
  } catch {
    // The file does not exist yet, or is damaged.
  }
  return given
}

/** Opens a node's state in its data directory. At the first start the node joins. */
export async function openNodeDirectory(settings: NodeSettings, beginTrust: OpenTrustPolicy): Promise<NodeStorage> {
  const { managers } = settings
  const directory = resolveDataDirectory(settings.directory)
  let undo = prepareDataDirectory(directory, 'node')
  let programs: NodePrograms | undefined
  try {
    // The directory is accessed through an open handle. Otherwise a task of the same user could rename a parent
    // directory, and so obtain the node's next key.
    const home = (await systemFiles.hold?.(directory)) ?? { path: resolve(directory) }
    const removeDirectory = undo
    const leave = await retryUntilDirectoryFree(
      settings,
      async () => await lockDataDirectory(home.path, directory, settings.observer?.onConnection),
    )
    undo = () => {
      leave()
      removeDirectory()
    }
    programs = await settings.openPrograms?.(settings, home.path)
    const managersFile = join(home.path, 'managers.json')
    const managersNow = (): readonly [string, ...string[]] =>
      loadKnownManagers(managersFile, formatManagerAddresses(managers))
    let joining: Promise<NodeCredentials> | null = null
    let newest: NodeCredentials | null = null
    const store = await openIdentityFiles(home.path)
    const joined = async (policy: SignedPolicy | null): Promise<NodeCredentials> =>
      await (joining ??= loadIdentityOrJoin({ store, settings, clock: systemClock, policy }))
    const policy = await beginTrust(home.path, openMetadataVerifiedMarker(home.path), {
      credentials: async () => newest ?? (await joined(null)),
      managers: () => [...managersNow(), ...(settings.findManagers?.() ?? [])],
      ...(settings.openLink === undefined ? {} : { openLink: settings.openLink }),
    })
    const credentials = await joined(policy)
    // The data directory is now in use, so a later failure must not remove it.
    undo = leave
    const recoveryPath = join(home.path, 'recovery.key')
    const recoveryFile = await openNodeKeyFile(recoveryPath)
    const recoveryKey = await loadRecoveryKey(recoveryFile)
    const evictions = await openEvictions(home.path, credentials, settings)
    const history = await openTaskHistory(home.path)
    let ownKey = credentials.privateKey
    const save = async (next: NodeCredentials): Promise<void> => {
      await store.save(next)
      newest = next
      // A new private key makes the saved recovery key obsolete. If only the trust bundle has changed, the pending
      // recovery request stays valid.
      if (!Buffer.from(next.privateKey).equals(ownKey)) rmSync(recoveryPath, { force: true })
      ownKey = next.privateKey
    }
    return {
      path: home.path,
      credentials,
      evictions,
      history,
      programs,
      policy,
      recoveryKey,
      managers: managersNow(),
      saveRecoveryKey: async (key) => {
        await saveRecoveryKey(recoveryFile, key)
      },
      saveCredentials: save,
      joinAgain: async (target) =>
        await joinAgain({ store: { ...store, save }, settings, clock: systemClock, policy }, target),
      saveManagers: async (named) => {
        await replaceJsonFile(
          managersFile,
          named.map((manager) => manager.address),
        )
      },
      leave: async (end) => {
        await history.close()
        if (end === 'evicted') {
          rmSync(join(home.path, 'node.key'), { force: true })
          await store.deleteState()
        }
        await programs?.close()
        leave()
      },
    }
  } catch (error) {
    await Promise.resolve(programs?.close()).finally(undo)
    throw error
  }
}
