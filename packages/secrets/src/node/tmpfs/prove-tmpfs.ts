// Decides whether a directory may hold secret files. It must be in memory, so that a stolen disk has no secret. No
// other user may list or replace it, or replace a directory above it.

import {
  closeSync,
  fchmodSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  readlinkSync,
  rmdirSync,
  statfsSync,
} from 'node:fs'
import { dirname, isAbsolute, resolve } from 'node:path'
import { SecretsError } from '../../errors.ts'
import { mountOf, parseMountInfo, parseSwaps } from '../../linux/proc-text.ts'
import { systemCode } from '../system-error.ts'
import { OPEN_DIRECTORY } from './anchor.ts'

/** `TMPFS_MAGIC` and `RAMFS_MAGIC` of statfs(2): the two Linux file systems that store their files only in memory. */
const MEMORY_FILE_SYSTEMS: ReadonlyMap<number, 'tmpfs' | 'ramfs'> = new Map([
  [0x01021994, 'tmpfs'],
  [0x858458f6, 'ramfs'],
])

const STICKY = 0o1000
const WRITABLE_BY_OTHERS = 0o022

/** The mode of the directory for secrets. 0700 keeps other users out. 0711 lets them open a path that they know. */
export type RootMode = 0o700 | 0o711

/** An open directory that {@link proveTmpfs} has verified. */
export interface ProvenDirectory {
  /** The file descriptor of the directory. It stays valid if the directory is renamed. */
  readonly descriptor: number
  readonly kind: 'tmpfs' | 'ramfs'
  /**
   * Whether the files may be written to swap. On ramfs or with `noswap`, that happens only if the machine hibernates.
   */
  readonly swappable: boolean
}

const unsafe = (message: string): SecretsError => new SecretsError('MOUNT_UNSAFE', message)

/**
 * Opens a directory, and creates it if it is missing. Its parent must exist. It verifies that the directory is on tmpfs
 * or ramfs, belongs to this user, is closed to other users, and has no symbolic link in its path.
 */
export function proveTmpfs(path: string, mode: RootMode): ProvenDirectory {
  return openVerified(path, (descriptor, uid) => examine(descriptor, path, mode, uid))
}

/** Creates and verifies a directory as {@link proveTmpfs} does, but on any file system. */
export function provePrivate(path: string, mode: RootMode): void {
  openVerified(path, (descriptor, uid) => {
    checkPrivate(descriptor, mode, uid)
    closeSync(descriptor)
  })
}

/** Opens or creates a directory that no other user can replace. If `verify` returns, it owns the descriptor. */
function openVerified<Result>(path: string, verify: (descriptor: number, uid: number) => Result): Result {
  if (!isAbsolute(path) || resolve(path) !== path)
    throw new TypeError('expected the absolute, normalized path of the directory for secrets')
  const uid = process.geteuid?.() ?? -1
  let descriptor: number | null = null
  let isCreated = false
  try {
    checkAncestors(path, uid)
    try {
      mkdirSync(path, 0o700)
      isCreated = true
    } catch (error) {
      if (systemCode(error) !== 'EEXIST') throw error
    }
    descriptor = openDirectory(path)
    // A new directory inherits the setgid bit, which a Kubernetes volume with `fsGroup` has.
    if (isCreated) fchmodSync(descriptor, 0o700)
    return verify(descriptor, uid)
  } catch (error) {
    if (descriptor !== null) closeSync(descriptor)
    if (isCreated) removeRefusedDirectory(path)
    const code = systemCode(error)
    if (code === null) throw error
    throw new SecretsError(
      'MOUNT_FAILED',
      `the directory for secrets cannot be opened (${code}); check that its parent exists and is yours`,
      { cause: error },
    )
  }
}

/** Checks that only this user and root can replace a parent directory of `path`, at any level. */
export function checkAncestors(path: string, uid: number): void {
  for (let ancestor = dirname(path); ; ancestor = dirname(ancestor)) {
    const stat = lstatSync(ancestor)
    if (stat.isSymbolicLink())
      throw unsafe('a directory above the directory for secrets is a symbolic link; give the real path')
    if (stat.uid !== 0 && stat.uid !== uid)
      throw unsafe('a directory above the directory for secrets belongs to another user; choose a place of your own')
    if ((stat.mode & WRITABLE_BY_OTHERS) !== 0 && (stat.mode & STICKY) === 0) {
      throw unsafe('a directory above the directory for secrets can be written by others; choose another place')
    }
    if (ancestor === dirname(ancestor)) return
  }
}

function openDirectory(path: string): number {
  try {
    return openSync(path, OPEN_DIRECTORY)
  } catch (error) {
    const code = systemCode(error)
    if (code === 'ELOOP' || code === 'ENOTDIR')
      throw unsafe('the directory for secrets is a symbolic link or not a directory; give a real directory')
    throw error
  }
}

/** Removes a directory that `proveTmpfs` has created and then refused. */
function removeRefusedDirectory(path: string): void {
  try {
    rmdirSync(path)
  } catch {
    // Another process has put something there. The refusal itself is the more important error.
  }
}

/** Checks that an open directory belongs to this user and is closed to others, and gives it this mode. */
function checkPrivate(descriptor: number, mode: RootMode, uid: number): void {
  const stat = fstatSync(descriptor)
  if (stat.uid !== uid)
    throw unsafe('the directory for secrets belongs to another user; choose a directory of your own')
  const bits = stat.mode & 0o7777
  if (bits !== 0o700 && bits !== 0o711)
    throw unsafe('the directory for secrets has other permissions than 0700; correct them')
  if (bits !== mode) fchmodSync(descriptor, mode)
}

/** Verifies the directory through its open descriptor, because the path may lead to another directory by now. */
function examine(descriptor: number, path: string, mode: RootMode, uid: number): ProvenDirectory {
  const anchor = `/proc/self/fd/${descriptor}`
  if (readlinkSync(anchor) !== path)
    throw unsafe('the path of the directory for secrets leads elsewhere; give the real path')
  const kind = MEMORY_FILE_SYSTEMS.get(statfsSync(anchor).type)
  if (kind === undefined)
    throw new SecretsError(
      'NOT_TMPFS',
      'the directory for secrets is not in memory (tmpfs or ramfs); choose one in /dev/shm',
    )
  checkPrivate(descriptor, mode, uid)
  const entry = mountOf(parseMountInfo(readFileSync('/proc/self/mountinfo', 'utf8')), path)
  const isNeverSwapped = kind === 'ramfs' || entry?.options.includes('noswap') === true
  return { descriptor, kind, swappable: swapActive() && (!isNeverSwapped || canHibernate()) }
}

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
function canHibernate(): boolean {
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
