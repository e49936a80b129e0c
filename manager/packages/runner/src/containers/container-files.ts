import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { DeliveryMount } from '@leastwise/agent'
import { openTmpfsMount } from '@leastwise/secrets/node/tmpfs/tmpfs-mount.ts'

/**
 * The name of the subdirectory for the secret files of containers. No task id starts with a dot, so the worker's mount
 * does not list this subdirectory as a task.
 */
const CONTAINER_FILES_DIRECTORY_NAME = '.containers'

export interface ContainerFileMounts {
  /** The mount for the secret files of containers. */
  readonly own: DeliveryMount
  /**
   * The worker's mount, extended to also list and wipe the secret files of containers. Removing this mount also removes
   * the mount for containers.
   */
  readonly all: DeliveryMount
  readonly close: () => void
}

/**
 * Opens the mount for the secret files of containers, inside the worker's mount. Every user in a container may read
 * those files. So the files are in a directory that no other user of the host can enter.
 *
 * @throws SecretsError `NOT_TMPFS` if the worker's mount is not in memory.
 */
export function openContainerFileMounts(outer: DeliveryMount): ContainerFileMounts {
  const inner = openTmpfsMount(join(outer.root, CONTAINER_FILES_DIRECTORY_NAME), { reach: 'owner' })
  return {
    own: {
      ...inner,
      place: async (...given) => {
        // The worker's secrets directory is created again, because systemd may have removed it. `inner.place` then
        // validates the directory.
        mkdirSync(outer.root, { recursive: true, mode: 0o700 })
        return await inner.place(...given)
      },
    },
    all: {
      ...outer,
      list: async () => [...new Set([...(await outer.list()), ...(await inner.list())])].sort(),
      withdraw: async (taskId) => (await Promise.all([outer.withdraw(taskId), inner.withdraw(taskId)])).includes(true),
    },
    close: inner[Symbol.dispose],
  }
}
