import { readFileSync } from 'node:fs'
import { parseSwaps } from '../../linux/proc-text.ts'

/**
 * Whether this machine has an active swap area. The kernel can then write the files of a tmpfs to disk. An application
 * that must keep secrets off the disk can refuse to start, or use a ramfs or a tmpfs mounted with `noswap`.
 *
 * @returns `false` also on a kernel without swap support.
 * @throws {@link SecretsError} `PROC_TEXT_INVALID` if `/proc/swaps` has an unknown format.
 */
export function swapActive(): boolean {
  let text: string
  try {
    text = readFileSync('/proc/swaps', 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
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
