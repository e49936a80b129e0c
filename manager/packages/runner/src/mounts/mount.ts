import { existsSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import type { SecretDeliveryLocation } from '@leastwise/agent'
import type { AnnounceNodeEvent } from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { chooseTmpfs } from '@leastwise/secrets/node/tmpfs/choose-tmpfs.ts'
import { openDiskMount, type TmpfsMount } from '@leastwise/secrets/node/tmpfs/tmpfs-mount.ts'
import type { ExchangeableMount } from '@leastwise/secrets/ports.ts'
import { NO_ISOLATION_CAPABILITIES } from '@leastwise/worker/isolation/isolation-capabilities.ts'
import { probeIsolation } from '@leastwise/worker/processes/probe-isolation.ts'
import { wipeFilesOfDeadWorkers } from './dead-worker-files.ts'
import { canVerifyTmpfs, openTaskDirectoriesOnDisk } from './disk-mount.ts'

/** Options of {@link openDeliveryLocation}. */
export interface DeliveryLocationOptions {
  readonly nodeId: string
  /** The mount that the operator chose; null lets the node choose one. */
  readonly chosen: ReturnType<typeof openSecretsTmpfs> | null
  readonly dataDirectory: string
  /** Writes secrets to the data directory if the system has no in-memory file system. */
  readonly writeToDisk: boolean
  readonly announce: AnnounceNodeEvent
  readonly signal: AbortSignal
}

/**
 * Opens a verified tmpfs for a node's secrets: the operator's `directory`, or a default one that is named after `name`.
 */
export function openSecretsTmpfs(name: string, directory?: string): ExchangeableMount & TmpfsMount {
  const where = { name, ...(directory === undefined ? {} : { directory }) }
  // If the worker runs as root, its tasks run as separate users. Those users must be able to reach their directories.
  return chooseTmpfs({ ...where, reach: process.geteuid?.() === 0 ? 'tasks' : 'owner' })
}

async function openInMemoryDeliveryLocation({
  nodeId,
  chosen,
  announce,
  signal,
}: DeliveryLocationOptions): Promise<SecretDeliveryLocation> {
  let mount = chosen ?? openSecretsTmpfs(nodeId)
  const releaseSocket = await wipeFilesOfDeadWorkers(mount.root, announce)
  try {
    // Another worker may have removed the directory as unused, before this worker marked it as in use.
    if (chosen === null && !existsSync(mount.root)) mount = openSecretsTmpfs(nodeId)
    // The mount is removed if the probe fails.
    const capabilities = await probeIsolation(mount, { signal }).catch(async (error: unknown) => {
      await mount.remove()
      throw error
    })
    const { root, kind, swappable } = mount
    announce({ event: 'delivery', root, kind, swappable, isolation: capabilities.levels[0] ?? 'directory' })
    const remove = async (): Promise<void> => {
      await mount.remove()
      releaseSocket()
    }
    return { mount: { ...mount, remove }, capabilities }
  } catch (error) {
    releaseSocket()
    throw error
  }
}

/**
 * Opens empty task directories on the disk, for a Linux machine without a usable tmpfs. Programs stay isolated, and
 * tasks with secret files are refused.
 */
async function openLocationWithoutSecrets(
  { dataDirectory, announce, signal }: DeliveryLocationOptions,
  cause: SecretsError,
): Promise<SecretDeliveryLocation> {
  const root = join(realpathSync(dataDirectory), 'tasks')
  // The files of the probe are no secrets.
  const probed = { ...openDiskMount(root), kind: 'tmpfs', swappable: true } as const
  const capabilities = await probeIsolation(probed, { signal }).finally(probed.remove)
  announce({
    event: 'delivery',
    root,
    kind: 'none',
    swappable: false,
    isolation: capabilities.levels[0] ?? 'directory',
  })
  const reason = `this machine has no usable tmpfs (${cause.message}); make /dev/shm writable, and restart the node`
  return { mount: openTaskDirectoriesOnDisk(root, { mayHoldSecrets: false, reason }), capabilities }
}

/** Opens the directory for secret files, and wipes the files that dead workers have left on this machine. */
export async function openDeliveryLocation(options: DeliveryLocationOptions): Promise<SecretDeliveryLocation> {
  const { chosen, dataDirectory, writeToDisk, announce } = options
  if (chosen !== null || canVerifyTmpfs())
    return await openInMemoryDeliveryLocation(options).catch(async (error: unknown) => {
      if (chosen !== null || !(error instanceof SecretsError)) throw error
      return await openLocationWithoutSecrets(options, error)
    })
  const mount = openTaskDirectoriesOnDisk(join(dataDirectory, 'tasks'), { mayHoldSecrets: writeToDisk })
  const kind = writeToDisk ? 'disk' : 'none'
  announce({ event: 'delivery', root: mount.root, kind, swappable: writeToDisk, isolation: 'directory' })
  // Tasks cannot be isolated here. With `writeToDisk`, the user has accepted that, also for a worker that runs as root.
  const capabilities = { ...NO_ISOLATION_CAPABILITIES, root: !writeToDisk && process.geteuid?.() === 0 }
  return { mount, capabilities, isForDevelopment: writeToDisk }
}
