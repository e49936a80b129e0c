// The temporary directories, of which each program has its own. The option `share` can give it those of the machine.

import { totalmem } from 'node:os'
import { locate } from './paths.ts'

export const TEMPORARY_DIRECTORIES: readonly string[] = ['/tmp', '/var/tmp', '/dev/shm']

/** `/dev/shm` is not among them, because a program that fills it would leave no room for the secrets of other tasks. */
export const SHAREABLE_DIRECTORIES: readonly string[] = ['/tmp', '/var/tmp']

const PAGE_BYTES = 4096

/**
 * Returns the temporary directories that `share` names. The links in `share` are not followed, because an earlier
 * program may have left one that leads to `/tmp`.
 */
export function listSharedDirectories(share: readonly string[]): readonly string[] {
  const named = SHAREABLE_DIRECTORIES.filter((path) => share.includes(path) || share.includes(locate(path).real))
  const realPaths = named.map((path) => locate(path).real)
  // One of these directories may be a link to the other.
  return SHAREABLE_DIRECTORIES.filter((path) => realPaths.includes(locate(path).real))
}

export const listPrivateDirectories = (shared: readonly string[]): readonly string[] =>
  TEMPORARY_DIRECTORIES.filter((path) => !shared.includes(path))

/** Returns the temporary directory that `cwd` names, if it names one. */
export function findTemporaryDirectory(cwd: string): string | undefined {
  const { real } = locate(cwd)
  return TEMPORARY_DIRECTORIES.find((path) => locate(path).real === real)
}

/**
 * Returns the options that limit a tmpfs to half of the memory. That is the kernel's default too, but the kernel would
 * ignore the limit of a container or a unit.
 */
export function tmpfsLimits(): string {
  // Other runtimes may lack this function. It returns 0 or a huge number if there is no limit.
  const limit = (process as Partial<typeof process>).constrainedMemory?.() ?? 0
  const memory = limit > 0 ? Math.min(limit, totalmem()) : totalmem()
  const pages = Math.floor(memory / 2 / PAGE_BYTES)
  return `size=${pages * PAGE_BYTES},nr_inodes=${pages}`
}
