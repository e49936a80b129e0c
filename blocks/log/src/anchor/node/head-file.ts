// An anchor notices the rollback of a log. One that is built on a hardware counter also needs this small file.
//
// The file holds the head, which is the anchor's record of the end of the log.

import { hash } from 'node:crypto'
import { checkBytes, checkString, copyBytes, errorCodeOf } from '@leastwise/base'
import { hasModeBits } from '@leastwise/base/node/platform.ts'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { readSmallFile } from '@leastwise/raftlog/node/small-file.ts'
import { guarded } from '@leastwise/raftlog/node/system-error.ts'
import { busyFileWriter } from '@leastwise/storage/directory/replace-busy-file.ts'
import type { HeadFile } from '../counter-anchor.ts'

const OTHERS_WRITE = 0o022
// Large enough for the file of `counterAnchor`: the counter value, the head and the MAC.
const MAX_FILE_BYTES = 1024
const ID_LENGTH = 16
const MISSING_ID = 'none'
const DAMAGED_ID = 'damaged'
/** The codes with which `readHead` refuses a file that it could read. */
const DAMAGE_CODES: readonly (string | null)[] = ['ANCHOR_MALFORMED', 'DIRECTORY_UNSAFE']

/** Returns a short digest of the content of an anchor's file. A missing file is null. */
export const contentIdOf = (bytes: Uint8Array | null): string =>
  bytes === null ? MISSING_ID : hash('sha256', bytes).slice(0, ID_LENGTH)

/** Reads the file of an anchor. Returns null if it does not exist. */
export async function readHead(path: string, maxBytes: number): Promise<Uint8Array | null> {
  return await readSmallFile(path, (found) => {
    if (!found.isFile() || found.size > maxBytes) {
      throw new RaftLogError(
        'ANCHOR_MALFORMED',
        'the anchor is not a regular file of the expected size; give the right path',
      )
    }
    if (hasModeBits(found, OTHERS_WRITE)) {
      throw new RaftLogError('DIRECTORY_UNSAFE', 'the anchor can be written by other users; set its mode to 0600')
    }
  })
}

const secondWriterError = (): RaftLogError =>
  new RaftLogError(
    'ANCHOR_CONFLICT',
    'another process writes the file of the anchor; run one process on one copy of the log',
  )

/** Returns a function that replaces the file of an anchor, or returns false if its content has another id by then. */
export function headWriter(
  path: string,
  readId: () => Promise<string>,
): (bytes: Uint8Array, formerId: string) => Promise<boolean> {
  const replace = busyFileWriter(path)
  return async (bytes, formerId) => {
    const outcome = await guarded(async () => await replace(bytes, formerId, readId))
    if (outcome === 'disturbed') throw secondWriterError()
    return outcome === 'replaced'
  }
}

/**
 * Creates the `file` that `counterAnchor` needs: a small file of mode 0600 that is replaced atomically.
 *
 * If another process has replaced the file since the last `load`, `save` throws `ANCHOR_CONFLICT`.
 *
 * @param path - The path of the file. Its directory must exist.
 * @param maxBytes - A longer file is refused with `ANCHOR_MALFORMED`. Default: 1024.
 */
export function headFile(path: string, maxBytes: number = MAX_FILE_BYTES): HeadFile {
  checkString('path', path)
  // `save` replaces a damaged file. A file that it cannot read may have a newer head.
  const readId = async (): Promise<string> =>
    await readHead(path, maxBytes).then(contentIdOf, (error: unknown) => {
      if (DAMAGE_CODES.includes(errorCodeOf(error))) return DAMAGED_ID
      throw error
    })
  const replace = headWriter(path, readId)
  /** The id of the content of the last `load`, until a `save` has replaced it. */
  let loadedId: string | null = null
  return {
    load: async () => {
      const bytes = await readHead(path, maxBytes)
      loadedId = contentIdOf(bytes)
      return bytes
    },
    save: async (given) => {
      checkBytes('the content of a file', given)
      const bytes = copyBytes(given)
      // A further round follows only if another process has written in between.
      for (let isSaved = false; !isSaved;) {
        const foundId = await readId()
        // The file has these bytes already if an earlier attempt has failed only at its end.
        const isOtherContent =
          loadedId !== null && ![loadedId, contentIdOf(bytes), MISSING_ID, DAMAGED_ID].includes(foundId)
        if (isOtherContent) throw secondWriterError()
        isSaved = await replace(bytes, foundId)
      }
      loadedId = null
    },
  }
}
