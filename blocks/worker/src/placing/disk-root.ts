// The directory for secret files on a system without a tmpfs. It does not stop an attacker who steals the disk.
//
// That directory is called a root. A socket beside it shows whether its process still lives.

import { randomBytes } from 'node:crypto'
import { accessSync, constants, realpathSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { isOwnDirectory } from '@leastwise/secrets/node/tmpfs/placed-files.ts'
import { provePrivate } from '@leastwise/secrets/node/tmpfs/prove-tmpfs.ts'
import { openDiskMount } from '@leastwise/secrets/node/tmpfs/tmpfs-mount.ts'
import { listDirectoryOrEmpty, SOCKET_SUFFIX, wipeDeliveryRootIfWorkerDead } from './abandoned-roots.ts'
import { createRootPool, type FileMount, type FileRoot, type ProcessRootOptions, tieToProcess } from './process-root.ts'

/** The temporary directory also has the user's own files, so no other name is ever wiped. */
const ROOT_NAME_PATTERN = /^leastwise-disk-[0-9a-f]{12}$/
/** The limit of macOS for the path of a socket, without the final zero byte. */
const MAX_SOCKET_PATH_BYTES = 103

let hasWarned = false

function realWritablePath(directory: string | undefined): string | undefined {
  if (directory === undefined) return undefined
  try {
    accessSync(directory, constants.W_OK)
    return realpathSync(directory)
  } catch {
    return undefined
  }
}

function newRootPath(tmpfs: string | undefined): string {
  // The option `tmpfs` may name a directory that exists only in production. The temporary directory then replaces it.
  const parent = realWritablePath(tmpfs) ?? realWritablePath(tmpdir())
  if (parent === undefined)
    throw new SecretsError(
      'MOUNT_FAILED',
      `${tmpdir()} is missing or not writable; set TMPDIR to a directory of your own`,
    )
  const root = join(parent, `leastwise-disk-${randomBytes(6).toString('hex')}`)
  const excess = Buffer.byteLength(root + SOCKET_SUFFIX) - MAX_SOCKET_PATH_BYTES
  if (excess <= 0) return root
  throw new SecretsError(
    'MOUNT_FAILED',
    `the path ${parent} is ${excess} bytes too long for a socket; give a shorter one in the option tmpfs`,
  )
}

async function openRoot({ tmpfs, reach }: ProcessRootOptions): Promise<FileRoot> {
  const path = newRootPath(tmpfs)
  // This creates the directory if it is missing, and throws unless it is private. Mode 0711 lets a task with another
  // user open a path that it knows.
  const prove = (): void => provePrivate(path, reach === 'tasks' ? 0o711 : 0o700)
  prove()
  // The files are on the disk anyway, so they count as swappable. `tieToProcess` has them wiped when this process ends.
  const root = await tieToProcess({ ...openDiskMount(path), swappable: true }, prove)
  if (!hasWarned)
    emitWarning(
      `secrets are written to the disk in ${dirname(path)}, and tasks are not isolated; use dangerouslyWriteSecretsToDisk only for development`,
      { code: 'LEASTWISE_SECRETS_ON_DISK' },
    )
  hasWarned = true
  const restore = async (): Promise<void> => {
    await root.restore()
    // Another user can create the path again after a clean-up job has removed it.
    prove()
  }
  return { ...root, restore }
}

/** Wipes the roots of this user's dead processes. A root without a socket belongs to a process that is starting. */
async function wipeRootsBeside(ownRoot: string): Promise<void> {
  const names = new Set(listDirectoryOrEmpty(dirname(ownRoot)))
  for (const name of names) {
    if (!ROOT_NAME_PATTERN.test(name) || !names.has(name + SOCKET_SUFFIX)) continue
    const root = join(dirname(ownRoot), name)
    // The files of another process must not keep this one from starting.
    if (root !== ownRoot && isOwnDirectory(root))
      await wipeDeliveryRootIfWorkerDead(root, openDiskMount).catch(() => false)
  }
}

/** Callers with the same key, here `reach` and `tmpfs`, share one root until the last of them releases it. */
const holdOnDisk = /* @__PURE__ */ createRootPool<FileMount>(wipeRootsBeside)

/** As `holdProcessRoot`, but on any file system. The default place is the user's temporary directory. */
export const holdDiskRoot = async (options: ProcessRootOptions): Promise<FileRoot> =>
  await holdOnDisk([options.reach, options.tmpfs], async () => await openRoot(options))
