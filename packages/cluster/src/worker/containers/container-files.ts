import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { openTmpfsMount } from '@leastwise/secrets/node'
import type { DeliveryMount } from '../secrets/delivery-place.ts'

/** No task id starts with a dot, so the outer mount does not list this directory. */
const DIRECTORY_NAME = '.containers'

export interface ContainerFileMounts {
  /** The place for the files of containers. */
  readonly own: DeliveryMount
  /** The worker's place, which now also lists and wipes the files of containers. Its removal removes both. */
  readonly all: DeliveryMount
  readonly close: () => void
}

/**
 * Opens the place for the secret files of containers, inside the worker's own. Every user of a container may read those
 * files. So they are in a directory that no other user of the machine can enter.
 *
 * @throws SecretsError `NOT_TMPFS` if the worker's place is not in memory.
 */
export function openContainerFileMounts(outer: DeliveryMount): ContainerFileMounts {
  const inner = openTmpfsMount(join(outer.root, DIRECTORY_NAME), { reach: 'owner' })
  return {
    own: {
      ...inner,
      place: async (...given) => {
        // systemd may have removed the outer directory. The inner mount validates it again.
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
