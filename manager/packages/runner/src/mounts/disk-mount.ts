import { existsSync, rmdirSync } from 'node:fs'
import type { DeliveryMount } from '@leastwise/agent'
import { hasProcFile, isWindows } from '@leastwise/base/node/platform.ts'
import { ClusterError } from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { openDiskMount } from '@leastwise/secrets/node/tmpfs/tmpfs-mount.ts'

/**
 * Whether this system can verify that a directory is on an in-memory file system. The check needs the mount list in
 * /proc, which only Linux has.
 */
export const canVerifyTmpfs = (): boolean => hasProcFile('/proc/self/mountinfo')

/** Options of {@link openTaskDirectoriesOnDisk}. */
export interface DiskMountOptions {
  /** If false, a task that has secrets is refused. */
  readonly mayHoldSecrets: boolean
  /** The cause and the remedy for that refusal. The default is for a system other than Linux. */
  readonly reason?: string
}

const NO_TMPFS_ON_SYSTEM_TEXT =
  'this system has no in-memory file system; run this on Linux, or pass [dangerouslyWriteSecretsToDisk]: true to develop here'

/**
 * Opens task directories on an ordinary disk, for machines without an in-memory file system. The content of `root` is
 * removed.
 */
export function openTaskDirectoriesOnDisk(
  root: string,
  { mayHoldSecrets, reason = NO_TMPFS_ON_SYSTEM_TEXT }: DiskMountOptions,
): DeliveryMount {
  const mount = openDiskMount(root)
  /**
   * Removes the root directory if it is empty, so that it does not remain even if the node is never closed. The next
   * task creates the directory again.
   */
  const removeEmpty = (): void => {
    try {
      rmdirSync(root)
    } catch {
      // Other tasks still have files in the directory.
    }
  }
  removeEmpty()
  return {
    ...mount,
    place: async (taskId, directory, files, options) => {
      if (isWindows())
        throw new ClusterError(
          'UNSUPPORTED_SYSTEM',
          'tasks cannot start programs on Windows; run a function with node.run, or use a node on Linux',
        )
      if (files.length > 0 && !mayHoldSecrets)
        throw new SecretsError('NOT_TMPFS', `secrets must stay in memory, and ${reason}`)
      return await mount.place(taskId, directory, files, options)
    },
    remove: async () => {
      if (existsSync(root)) await mount.remove()
      else mount[Symbol.dispose]()
    },
    withdraw: async (taskId) => {
      const wasThere = await mount.withdraw(taskId)
      removeEmpty()
      return wasThere
    },
  }
}
