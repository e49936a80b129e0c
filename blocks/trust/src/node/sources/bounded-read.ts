import { constants } from 'node:fs'
import { open } from 'node:fs/promises'
import { isError } from '@leastwise/base'

/** Whether nothing lies at that path. */
const isAbsent = (error: unknown): boolean =>
  isError(error) && 'code' in error && (error.code === 'ENOENT' || error.code === 'ENOTDIR')

/**
 * Reads a file, but at most `maxBytes + 1` bytes. The extra byte shows the caller that the file is too large. Returns
 * `null` if the file does not exist.
 *
 * @throws The error of the system call, or a TypeError if the path is not a regular file.
 */
export async function readBounded(path: string, maxBytes: number): Promise<Uint8Array<ArrayBuffer> | null> {
  // Without `O_NONBLOCK`, a pipe in the file's place would block the call.
  const handle = await open(path, constants.O_RDONLY | constants.O_NONBLOCK).catch((error: unknown) => {
    if (isAbsent(error)) return null
    throw error
  })
  if (handle === null) return null
  try {
    const found = await handle.stat()
    if (!found.isFile()) throw new TypeError('this is no ordinary file')
    const bytes = new Uint8Array(Math.min(found.size, maxBytes) + 1)
    let length = 0
    while (length < bytes.length) {
      const { bytesRead } = await handle.read(bytes, length, bytes.length - length, length)
      if (bytesRead === 0) break
      length += bytesRead
    }
    return bytes.slice(0, length)
  } finally {
    await handle.close()
  }
}
