import { type AnnounceNodeEvent, toPublicError } from '@leastwise/contract'
import { wipeAbandonedRoots } from '@leastwise/worker/placing/abandoned-roots.ts'

/**
 * Marks this worker's directory of secret files as in use, wipes the directories of dead workers, and announces each.
 *
 * @returns a function that removes the mark.
 */
export const wipeFilesOfDeadWorkers = async (own: string, announce: AnnounceNodeEvent): Promise<() => void> =>
  await wipeAbandonedRoots(own, (root, error) => {
    announce(
      error === null ? { event: 'leftovers-wiped', root } : { event: 'wipe-failed', root, ...toPublicError(error) },
    )
  })
