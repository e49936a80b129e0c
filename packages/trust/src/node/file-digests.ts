import { createHash } from 'node:crypto'
import { constants } from 'node:fs'
import { open } from 'node:fs/promises'

/** The SHA-256 digests (hex) of files on this machine, by path. */
export type FileDigests = Readonly<Record<string, string>>

async function hashFile(path: string): Promise<string | null> {
  // Without `O_NONBLOCK`, a pipe in the file's place would block the call.
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK)
  try {
    const stats = await file.stat()
    if (!stats.isFile()) return null
    const hash = createHash('sha256')
    for await (const chunk of file.createReadStream({ autoClose: false })) hash.update(chunk as Uint8Array)
    return hash.digest('hex')
  } finally {
    await file.close()
  }
}

/** A path that is no readable file is left out, so `admit` refuses the work that needs it. */
export async function hashFiles(paths: readonly string[]): Promise<FileDigests> {
  const digests = new Map<string, string>()
  for (const path of new Set(paths)) {
    const digest = await hashFile(path).catch(() => null)
    if (digest !== null) digests.set(path, digest)
  }
  return Object.fromEntries(digests)
}
