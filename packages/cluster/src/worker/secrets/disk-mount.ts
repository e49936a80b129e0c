import { existsSync, rmdirSync } from 'node:fs'
import { SecretsError } from '@leastwise/secrets'
import { type IsolationCapabilities, openDiskMount } from '@leastwise/secrets/node'
import type { DeliveryMount } from './delivery-place.ts'

/**
 * **Danger**: lets tasks find their secrets on an ordinary disk where the system has no memory for them, to develop on a Mac. Whoever gets the disk can read them,
 * also after they were removed. Linux keeps them in memory with this as without.
 *
 * Tasks then run as the user of the node, are not kept apart, and have what was open when the node was started. A node that root runs takes tasks only with this.
 */
export const dangerouslyWriteSecretsToDisk: unique symbol = Symbol('dangerouslyWriteSecretsToDisk')

/** Linux says what is mounted where. Elsewhere no directory can be proven to be memory alone. */
export const canProveMemory = (): boolean => existsSync('/proc/self/mountinfo')

/** What a machine allows on which every task runs as this process does. */
export const WITHOUT_ISOLATION: IsolationCapabilities = {
  root: false,
  levels: ['directory'],
  runSecrets: false,
  programs: { unshare: null, setpriv: null, mount: null, sh: null },
}

/** Options of {@link openTaskDirectories}. */
export interface DiskMountOptions {
  /** Otherwise a task that has secrets is refused. */
  readonly mayHoldSecrets: boolean
}

/** Directories of tasks on an ordinary disk, for machines without a directory that is memory alone. What is in `root` is removed. */
export function openTaskDirectories(root: string, { mayHoldSecrets }: DiskMountOptions): DeliveryMount {
  const mount = openDiskMount(root)
  /** Whoever never closes the node leaves nothing either. The next task makes it anew. */
  const removeEmpty = (): void => {
    try {
      rmdirSync(root)
    } catch {
      // Other tasks have files there.
    }
  }
  removeEmpty()
  return {
    ...mount,
    place: async (taskId, directory, files, options) => {
      if (files.length > 0 && !mayHoldSecrets)
        throw new SecretsError(
          'NOT_TMPFS',
          'secrets are kept in memory only, for which this system has no directory; run this on Linux, or pass [dangerouslyWriteSecretsToDisk]: true to develop here',
        )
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
