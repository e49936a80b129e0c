// A set is a directory with one version of all files of a task. An exchange makes a new set current.
// This is its second half: it tells the file watchers, and then removes the old values in the way that the caller asks.

import type { SecretFile } from '../../ports.ts'
import { announceSet } from './announce-set.ts'
import { freeSet, redirectSet } from './former-sets.ts'
import type { SetWork, TaskSets } from './task-sets.ts'

interface RetireOptions {
  /** Only redirects the paths to the new values. A later call wipes the old values. */
  readonly keepOpenFiles: boolean
  /** Does not overwrite the old values, so that a program can finish reading them. */
  readonly unlinkOnly: boolean
}

/** Retires a former set. It can be repeated after a failure, and does nothing once the old values are gone. */
export type RetireSet = (work: SetWork, options: RetireOptions) => Promise<void>

/** Call this directly after the exchange that has replaced `formerSet` by `newFiles`. */
export function prepareRetirement(sets: TaskSets, formerSet: string, newFiles: readonly SecretFile[]): RetireSet {
  const namesAfterExchange = sets.names
  let isAnnounced = false
  let isWiped = false
  return async (work, { keepOpenFiles, unlinkOnly }) => {
    if (isWiped) return
    if (!isAnnounced) {
      // Each exchange stores a new object in `names`, so this shows whether a later exchange has happened.
      const areNewFilesCurrent = sets.names === namesAfterExchange
      // Some watchers notice only a file that is written again. The first copy of such a file is unlinked, and never
      // overwritten. So the new files are written again only with `unlinkOnly`, by which the caller accepts that.
      const rewritableFiles = unlinkOnly && areNewFilesCurrent ? newFiles : null
      // A failure of these events must not keep an old value.
      await announceSet(work, formerSet, rewritableFiles).catch(() => undefined)
      isAnnounced = true
      // This throws if the operation must stop. The `catch` above may have swallowed the same error.
      work.mayGoOn()
    }
    if (keepOpenFiles) {
      await redirectSet(work, formerSet)
      return
    }
    await freeSet(work, formerSet, { unlinkOnly })
    isWiped = true
  }
}
