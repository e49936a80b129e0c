// Secret files must not outlive their process, even after SIGKILL. So a shell waits for the end of this process, and
// then wipes its directory. If the shell is killed too, the next process finds and wipes the directory.
//
// That directory is called a root. A mount is the object that writes and wipes the files in it. The process listens on
// a socket beside its root, so that other processes can tell whether it still lives.

import { randomBytes } from 'node:crypto'
import { existsSync, realpathSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { createSerialQueue, DIRECTORY, optional, type Rules, readOptions, STRING } from '@leastwise/base'
import { hasProcFile } from '@leastwise/base/node/platform.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { placingFault } from '@leastwise/secrets/node/system-error.ts'
import { chooseTmpfs } from '@leastwise/secrets/node/tmpfs/choose-tmpfs.ts'
import { openTmpfsMount, TMPFS_MOUNT_OPTIONS, type TmpfsMount } from '@leastwise/secrets/node/tmpfs/tmpfs-mount.ts'
import type { ExchangeableMount } from '@leastwise/secrets/ports.ts'
import { checkTarget } from '@leastwise/secrets/reference.ts'
import { findProgram } from '../isolation/system-programs.ts'
import { startKeeper } from '../processes/process-watch.ts'
import { SOCKET_SUFFIX, wipeAbandonedRoots, wipeOtherRoots } from './abandoned-roots.ts'

/** A directory for secret files (a delivery root) that is wiped when this process ends. */
export interface ProcessRoot {
  readonly mount: ExchangeableMount & TmpfsMount
  /** Creates the directory again if it was removed, as systemd does at a logout. Call it before placing files. */
  readonly restore: () => Promise<void>
  /** Gives up this caller's use of the directory. Call it once. The last call removes the directory. */
  readonly release: () => Promise<void>
}

/** A mount in memory, or on a disk for development. */
export type FileMount = ExchangeableMount & Omit<TmpfsMount, 'kind'>

/** A {@link ProcessRoot} with any kind of mount. */
export interface FileRoot<Mount extends FileMount = FileMount> extends Omit<ProcessRoot, 'mount'> {
  readonly mount: Mount
}

/** Options of {@link holdProcessRoot}: the parent directory, and which users may traverse the new directory. */
export interface ProcessRootOptions {
  readonly tmpfs: string | undefined
  readonly reach: 'owner' | 'tasks'
  /** A fixed name for the directory in `tmpfs`. Its content is wiped, so no other process may use that name. */
  readonly name?: string
}

const OPTIONS: Rules<ProcessRootOptions> = {
  tmpfs: optional(DIRECTORY),
  reach: TMPFS_MOUNT_OPTIONS.reach,
  name: optional(STRING),
}

/** The kernel's limit for the path of a socket, without the final zero byte. */
const MAX_SOCKET_PATH_BYTES = 107

/**
 * This script exits when it reads a line. If its input closes instead, this process has ended. The script then empties
 * and removes the files in its working directory, which is the root.
 *
 * It uses the root's path only for `rmdir` and for the socket, because another user can create that path again after
 * the root is removed. The socket stays while a file is left, so that the next process finds the root.
 */
const WIPE_SCRIPT = `trap '' HUP INT TERM
read -r over && exit 0
chmod -R u+rwX .
find . -xdev -type f -exec sh -c 'for file; do : >"$file"; done' sh {} +
find . -xdev -mindepth 1 -delete
rmdir "$1" && rm -f "$1${SOCKET_SUFFIX}"`

/** Returns the path of a new root in the caller's directory, without symbolic links. */
function rootIn(tmpfs: string, name: string): string {
  let parent = resolve(tmpfs)
  try {
    parent = realpathSync(parent)
  } catch {
    // `chooseTmpfs` reports the problem with the path later.
  }
  const root = join(parent, name)
  const excess = Buffer.byteLength(root + SOCKET_SUFFIX) - MAX_SOCKET_PATH_BYTES
  if (excess <= 0) return root
  throw new SecretsError(
    'MOUNT_FAILED',
    `the path of the tmpfs is ${excess} bytes too long for a socket; choose a shorter path`,
  )
}

/** Starts a shell that wipes a root when this process ends. Returns a function that cancels the wiping. */
export function startWiper(root: string): () => void {
  // Without a shell, the files stay until the next process wipes the abandoned roots.
  const sh = findProgram('sh')
  const keeper = sh === null ? null : startKeeper(sh, ['-c', WIPE_SCRIPT, 'sh', root], root)
  return () => void keeper?.stdin?.end('\n')
}

/** Arranges that a shell or a later process wipes a root. Returns a function that cancels both. */
async function wipeAfterExit(root: string): Promise<() => void> {
  // Besides wiping the roots of dead processes, this call opens the socket that marks `root` as in use.
  // The callback would hear of each wiped root, and nobody needs that here.
  const unmark = await wipeAbandonedRoots(root, () => undefined)
  const cancel = startWiper(root)
  return () => {
    unmark()
    cancel()
  }
}

async function openRoot(
  tmpfs: string | undefined,
  reach: ProcessRootOptions['reach'],
  fixedName?: string,
): Promise<ProcessRoot> {
  if (!hasProcFile('/proc/self/mountinfo'))
    throw new SecretsError(
      'NOT_TMPFS',
      'secrets must stay in memory, and this system has no in-memory file system; run this on Linux',
    )
  const name = randomBytes(8).toString('hex')
  if (fixedName !== undefined) checkTarget(fixedName)
  const where = tmpfs === undefined ? {} : { directory: rootIn(tmpfs, fixedName ?? `leastwise-${name}`) }
  const mount = chooseTmpfs({ name, reach, ...where })
  // To create the root again, a second mount is opened and closed at once. Its opening creates and verifies the root.
  return await tieToProcess(mount, () => openTmpfsMount(mount.root, { reach })[Symbol.dispose]())
}

/**
 * Takes over a new mount, so that it is wiped when this process ends.
 *
 * @param recreate - Creates and verifies the directory after it was removed.
 */
export async function tieToProcess<Mount extends FileMount>(
  mount: Mount,
  recreate: () => void,
): Promise<FileRoot<Mount>> {
  try {
    let cancelWiping: (() => void) | null = await wipeAfterExit(mount.root)
    const restore = async (): Promise<void> => {
      if (cancelWiping !== null && existsSync(mount.root)) return
      // Start a new shell. The working directory of the old shell was removed, so it would not find the new files.
      cancelWiping?.()
      cancelWiping = null
      recreate()
      cancelWiping = await wipeAfterExit(mount.root)
    }
    const release = async (): Promise<void> => {
      // If this fails, the socket and the shell stay. So the shell wipes the files when this process ends.
      await mount.remove()
      cancelWiping?.()
    }
    return { mount, restore, release }
  } catch (error) {
    await mount.remove()
    throw placingFault(error)
  }
}

/** Returns a function that gives the callers with the same key one root, until the last of them releases it. */
export function createRootPool<Mount extends FileMount>(
  wipeOthers: (ownRoot: string) => Promise<void>,
): (key: readonly unknown[], open: () => Promise<FileRoot<Mount>>) => Promise<FileRoot<Mount>> {
  const openRoots = new Map<string, { readonly root: FileRoot<Mount>; users: number }>()
  const inTurn = createSerialQueue()
  const hold = async (key: string, open: () => Promise<FileRoot<Mount>>): Promise<FileRoot<Mount>> => {
    const sharedRoot = openRoots.get(key) ?? { root: await open(), users: 0 }
    openRoots.set(key, sharedRoot)
    sharedRoot.users += 1
    const { mount } = sharedRoot.root
    await wipeOthers(mount.root)
    const release = async (): Promise<void> => {
      await inTurn(async () => {
        sharedRoot.users -= 1
        if (sharedRoot.users > 0) return
        openRoots.delete(key)
        await sharedRoot.root.release()
      })
    }
    return { mount, restore: async () => await inTurn(sharedRoot.root.restore), release }
  }
  return async (key, open) => await inTurn(async () => await hold(JSON.stringify(key), open))
}

/** Each caller, also one that shares an open root, wipes the roots of dead processes. The wipes are not reported. */
const holdInMemory = /* @__PURE__ */ createRootPool<ProcessRoot['mount']>(
  async (ownRoot) => await wipeOtherRoots(ownRoot, () => undefined, [dirname(ownRoot)]),
)

/**
 * Opens a directory for secret files that is wiped when this process ends, even if it is killed. Callers with the same
 * options share one directory, so a thousand callers need only one socket and one shell. Each call also wipes the
 * directories of dead processes.
 */
export const holdProcessRoot = async (options: ProcessRootOptions): Promise<ProcessRoot> => {
  const { reach, tmpfs, name } = readOptions('holdProcessRoot', options, OPTIONS)
  return await holdInMemory([reach, tmpfs, name], async () => await openRoot(tmpfs, reach, name))
}
