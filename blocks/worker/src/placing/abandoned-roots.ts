// Wipes the secret files that dead workers have left on this machine. Each worker listens on a socket beside its
// directory. A directory is wiped only by the process that has taken that socket, so a running worker keeps its files.

import { lchownSync, lstatSync, readdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { asError } from '@leastwise/base'
import { tmpfsCandidates } from '@leastwise/secrets/node/tmpfs/choose-tmpfs.ts'
import { openTmpfsMount, type TmpfsMount } from '@leastwise/secrets/node/tmpfs/tmpfs-mount.ts'
import { acquireSocketLock } from '@leastwise/storage/directory/socket-lock.ts'

/** Matches the default names of delivery roots. A delivery root is the directory that holds a worker's secret files. */
const DELIVERY_ROOT_NAME_PATTERN = /^leastwise-[\w.-]+$/
/**
 * The suffix of the socket next to a delivery root. The socket answers while its worker is running, even if that worker
 * is in another container.
 */
export const SOCKET_SUFFIX = '.alive'

/**
 * The maximum number of attempts to bind the worker's socket. Another worker may hold the socket while that worker
 * wipes the files of a dead worker.
 */
const MAX_BIND_ATTEMPTS = 50
const BIND_RETRY_PAUSE_MS = 100

const currentUid = (): number => process.geteuid?.() ?? 0

export function listDirectoryOrEmpty(directory: string): readonly string[] {
  try {
    return readdirSync(directory)
  } catch {
    // The directory does not exist, or belongs to another user.
    return []
  }
}

/**
 * Lists the delivery roots that have a socket, even if only the socket is left. A process that runs as root gets the
 * directories of all users. Any other process gets only those of its own user.
 */
function listDeliveryRootsWithSocket(moreParents: readonly string[]): readonly string[] {
  const effectiveUid = currentUid()
  // Only the parents of the default paths are needed, so the name does not matter.
  const parents = tmpfsCandidates({ name: 'any' }, effectiveUid).map((path) => dirname(path))
  const userDirectories =
    effectiveUid === 0 ? listDirectoryOrEmpty('/run/user').map((name) => join('/run/user', name)) : []
  return [...new Set([...parents, ...userDirectories, ...moreParents])].flatMap((parent) =>
    listDirectoryOrEmpty(parent)
      .filter((name) => DELIVERY_ROOT_NAME_PATTERN.test(name) && name.endsWith(SOCKET_SUFFIX))
      .map((name) => join(parent, name.slice(0, -SOCKET_SUFFIX.length))),
  )
}

/**
 * Wipes a delivery root if its worker is dead. A directory without a socket is never passed here, because nothing shows
 * whether its process still runs.
 */
export async function wipeDeliveryRootIfWorkerDead(
  root: string,
  open: (root: string) => Pick<TmpfsMount, 'remove'> = openTmpfsMount,
): Promise<boolean> {
  const effectiveUid = currentUid()
  const allowMissing = { throwIfNoEntry: false } as const
  const stats = lstatSync(root, allowMissing) ?? lstatSync(root + SOCKET_SUFFIX, allowMissing)
  const owner = stats?.uid
  if (owner === undefined || (effectiveUid !== 0 && owner !== effectiveUid)) return false
  // The socket works as a lock: the directory's worker cannot restart while this process holds the socket.
  const releaseSocket = await acquireSocketLock(root + SOCKET_SUFFIX)
  if (releaseSocket === null) return false
  try {
    // The worker may just have removed its directory while ending. Opening the mount would create the directory again.
    if (lstatSync(root, allowMissing) === undefined) return false
    // This user takes ownership first, because `openTmpfsMount` opens only a directory that this user owns, and never a
    // link.
    if (owner !== effectiveUid) lchownSync(root, effectiveUid, -1)
    await open(root).remove()
    return true
  } finally {
    releaseSocket()
  }
}

/**
 * Wipes the secret directories (delivery roots) of dead processes. It searches the default locations and `moreParents`,
 * and skips `ownRoot`.
 */
export async function wipeOtherRoots(
  ownRoot: string,
  onWipe: (root: string, error: Error | null) => void,
  moreParents: readonly string[] = [],
): Promise<void> {
  const results: Parameters<typeof onWipe>[] = []
  for (const root of listDeliveryRootsWithSocket(moreParents)) {
    if (root === ownRoot) continue
    try {
      if (await wipeDeliveryRootIfWorkerDead(root)) results.push([root, null])
    } catch (error) {
      results.push([root, asError(error)])
    }
  }
  // The reports come last, so a listener that throws prevents no wipe.
  for (const [root, failure] of results)
    try {
      onWipe(root, failure)
    } catch (error) {
      // If the listener throws for a successful wipe, it is called once more with that error. Other errors pass.
      if (failure !== null) throw error
      onWipe(root, asError(error))
    }
}

/**
 * Marks this process's directory for secrets as in use, and wipes the directories that dead processes have left on this
 * machine. A dead process may never restart to wipe its own directory.
 *
 * @param ownRoot - The `root` of a mount from `chooseTmpfs`.
 * @param onWipe - Called for each directory of a dead process, with the error if it could not be wiped.
 * @returns A function that removes the mark.
 */
export async function wipeAbandonedRoots(
  ownRoot: string,
  onWipe: (root: string, error: Error | null) => void,
): Promise<() => void> {
  let releaseSocket: (() => void) | null = null
  // Other processes search only for the default names, so a directory with another name needs no socket.
  if (DELIVERY_ROOT_NAME_PATTERN.test(basename(ownRoot)))
    for (let tries = 0; releaseSocket === null && tries < MAX_BIND_ATTEMPTS; tries += 1) {
      releaseSocket = await acquireSocketLock(ownRoot + SOCKET_SUFFIX)
      if (releaseSocket === null) await pause(BIND_RETRY_PAUSE_MS)
    }
  await wipeOtherRoots(ownRoot, onWipe)
  return releaseSocket ?? ((): void => undefined)
}
