// Keeps a worker's directory for secret files open after it was verified. On Linux, files are reached through its
// descriptor, so a user who replaces the path can neither get a secret nor have other files wiped.

import { closeSync, fstatSync, lstatSync, readdirSync, rmdirSync } from 'node:fs'
import { wipingFault } from '../system-error.ts'
import { anchorOf } from './anchor.ts'
import { sweep } from './wipe-directory.ts'

export const isThere = (path: string): boolean => lstatSync(path, { throwIfNoEntry: false }) !== undefined

/** The open directory that holds the directories of all tasks. */
export interface DeliveryRoot {
  /** Returns a path of the directory that leads to it even if it is renamed or replaced. */
  readonly anchor: () => string
  readonly isOpen: () => boolean
  readonly checkOpen: () => void
  /**
   * Recreates a root directory that was removed. When an ordinary user logs out, systemd removes all of that user's
   * files in /dev/shm.
   */
  readonly restore: () => void
  /** Returns the names in the directory. A directory that was removed has none. */
  readonly names: () => readonly string[]
  /** Wipes all files, and removes the directory. Throws `MOUNT_FAILED` if something cannot be removed. */
  readonly remove: () => void
  readonly close: () => void
}

/**
 * Takes over the descriptor `firstDescriptor` of the directory `root`.
 *
 * @param openRoot - Creates the directory if it is missing, and opens it.
 */
export function holdDeliveryRoot(root: string, firstDescriptor: number, openRoot: () => number): DeliveryRoot {
  // All paths go through the descriptor. So they lead to the verified root, even if it is renamed or replaced later.
  let descriptor = firstDescriptor
  let anchor = anchorOf(descriptor, root)
  const descriptors = [descriptor]
  let open = true
  return {
    anchor: () => anchor,
    isOpen: () => open,
    checkOpen: () => {
      if (!open) throw new TypeError('the mount was disposed before')
    },
    restore: () => {
      const isLinked = fstatSync(descriptor).nlink > 0
      // Without `/proc`, the anchor is the plain path, which must then exist too.
      const usesDescriptor = anchor !== root
      if (isLinked && (usesDescriptor || isThere(root))) return
      // The old descriptor stays open, because the paths of running deliveries contain its number.
      descriptor = openRoot()
      descriptors.push(descriptor)
      anchor = anchorOf(descriptor, root)
    },
    names: () => (isThere(anchor) ? readdirSync(anchor) : []),
    remove: () => {
      try {
        const { faults } = sweep(anchor)
        if (faults.length > 0) throw faults[0]
        const verifiedStats = fstatSync(descriptor)
        const statsAtPath = lstatSync(root, { throwIfNoEntry: false })
        // Remove the path only if it is still the verified directory. Anything else there belongs to another process.
        if (statsAtPath?.ino === verifiedStats.ino && statsAtPath.dev === verifiedStats.dev) rmdirSync(root)
      } catch (error) {
        throw wipingFault(error)
      }
    },
    close: () => {
      if (!open) return
      open = false
      for (const openDescriptor of descriptors) closeSync(openDescriptor)
    },
  }
}
