// The writes of a publisher to its directory. Each fails with `STATE_FAILED`, as on a full disk.

import { randomBytes } from 'node:crypto'
import { mkdir, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { replaceAtomically, systemFileSteps } from '@leastwise/base/node/replace-atomically.ts'
import { TrustError } from '../../errors.ts'
import { formatCause } from '../../failure-cause.ts'

/** Readable by the owner only, or by all users. */
type Mode = 0o600 | 0o644

export function throwWriteFailure(cause: unknown): never {
  const problem = `the directory of the publisher cannot be written${formatCause(cause)}`
  const remedy = 'check the free space and the permissions, and repeat the call'
  throw new TrustError('STATE_FAILED', `${problem}; ${remedy}`, { cause })
}

/** Replaces a file atomically, and resolves when that is durable. After a failure, it removes the temporary file. */
export async function replaceFile(path: string, bytes: Uint8Array, mode: Mode = 0o600): Promise<void> {
  const temporary = join(dirname(path), `.${basename(path)}.${randomBytes(8).toString('hex')}`)
  await replaceAtomically(path, temporary, [bytes], systemFileSteps(mode)).catch(throwWriteFailure)
}

/** Creates a folder with its parents. Returns false if it exists already. */
export async function createFolder(path: string, mode = 0o777): Promise<boolean> {
  const firstCreated = await mkdir(path, { recursive: true, mode }).catch(throwWriteFailure)
  return firstCreated !== undefined
}

/** Removes a file or a folder, if it exists. */
export async function removePath(path: string): Promise<void> {
  await rm(path, { recursive: true, force: true }).catch(throwWriteFailure)
}
