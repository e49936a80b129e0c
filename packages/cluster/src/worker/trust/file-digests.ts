import { createHash } from 'node:crypto'
import { constants } from 'node:fs'
import { open } from 'node:fs/promises'

async function hashFile(path: string): Promise<string | null> {
  try {
    // `O_NONBLOCK` keeps the call from blocking if the path is a pipe.
    const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK)
    try {
      if (!(await file.stat()).isFile()) return null
      const hash = createHash('sha256')
      for await (const part of file.createReadStream({ autoClose: false })) hash.update(part as Uint8Array)
      return hash.digest('hex')
    } finally {
      await file.close()
    }
  } catch {
    return null
  }
}

/** Returns the SHA-256 in hex of each readable file, by path. */
export async function hashFiles(paths: readonly string[]): Promise<Readonly<Record<string, string>>> {
  const digests: (readonly [string, string])[] = []
  for (const path of new Set(paths)) {
    const digest = await hashFile(path)
    if (digest !== null) digests.push([path, digest])
  }
  return Object.fromEntries(digests)
}
