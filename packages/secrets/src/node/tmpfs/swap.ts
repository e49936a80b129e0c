// Checks whether the kernel could write the memory of a tmpfs, and so the secrets in it, to a disk.

import { readFileSync } from 'node:fs'
import { parseSwaps } from '../../linux/proc-text.ts'
import { systemCode } from '../system-error.ts'

/**
 * Whether this machine has an active swap area. The kernel can then write the files of a tmpfs to disk. An application
 * that must keep secrets off the disk can refuse to start, or use a ramfs or a tmpfs mounted with `noswap`.
 *
 * @returns `false` also on a kernel without swap support. `true` also if a sandbox hides the list of swap areas.
 * @throws {@link SecretsError} `PROC_TEXT_INVALID` if `/proc/swaps` has an unknown format.
 */
export function swapActive(): boolean {
  let text: string
  try {
    text = readFileSync('/proc/swaps', 'utf8')
  } catch (error) {
    const code = systemCode(error)
    if (code === 'ENOENT') return false
    if (code === 'EACCES' || code === 'EPERM') return true
    throw error
  }
  // The kernel always prints a heading. An empty file is a mask, which says nothing about the machine's swap.
  if (text.trim() === '') return true
  return parseSwaps(text).length > 0
}

/** Whether the machine can hibernate. Hibernation writes all memory to swap, including ramfs and `noswap` mounts. */
export function canHibernate(): boolean {
  const read = (path: string): string => {
    try {
      return readFileSync(path, 'utf8')
    } catch {
      // This kernel or container does not have the file.
      return ''
    }
  }
  return read('/sys/power/state').includes('disk') && !read('/sys/power/disk').includes('[disabled]')
}
