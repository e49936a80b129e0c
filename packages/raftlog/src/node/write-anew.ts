import { constants } from 'node:fs'
import { type FileHandle, open, rm } from 'node:fs/promises'
import { replaceAtomically } from '@leastwise/base/node'

const PIECE_BYTES = 1024 * 1024

/** Reads a file in pieces that all use one buffer. It then closes the file, since Windows replaces no open file. */
async function* readPieces(file: FileHandle): AsyncGenerator<Uint8Array, void, void> {
  const piece = new Uint8Array(PIECE_BYTES)
  for (;;) {
    const { bytesRead } = await file.read(piece, 0, PIECE_BYTES, null)
    if (bytesRead === 0) break
    yield piece.subarray(0, bytesRead)
  }
  await file.close()
}

/**
 * Replaces a file of a directory by a copy, durable before it resolves. After a flush that failed, the system takes the pages for
 * clean: a further flush succeeds and writes nothing. Nor is it enough to write the same bytes over the file: on ext4 they are gone
 * after the next mount.
 */
export async function writeAnew(path: string, temporary: string): Promise<void> {
  const from = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  try {
    // Anything that is not a regular file is refused later, by its reader.
    if (!(await from.stat()).isFile()) return
    await rm(temporary, { force: true })
    await replaceAtomically(path, temporary, readPieces(from))
  } finally {
    await from.close()
  }
}
