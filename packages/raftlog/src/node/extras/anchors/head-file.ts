// An anchor notices the rollback of a log. One that is built on a hardware counter also needs this small file.
//
// The file holds the head, which is the anchor's record of the end of the log.

import { checkString } from '@leastwise/base'
import { hasModeBits } from '@leastwise/base/node'
import { RaftLogError } from '../../../errors.ts'
import type { HeadFile } from '../../../extras/anchors/counter-anchor.ts'
import { readSmallFile, replaceSmallFile } from '../../disk/small-file.ts'

const OTHERS_WRITE = 0o022
// Large enough for the file of `counterAnchor`: the counter value, the head and the MAC.
const MAX_FILE_BYTES = 1024

/** Replaces the file of an anchor, unless `mayReplace` returns false or throws. */
export async function saveHead(path: string, bytes: Uint8Array, mayReplace: () => Promise<boolean>): Promise<void> {
  const outcome = await replaceSmallFile(path, bytes, mayReplace)
  if (outcome === 'disturbed')
    throw new RaftLogError(
      'ANCHOR_CONFLICT',
      'another process keeps writing the file of the anchor; run one process on one copy of the log',
    )
}

/**
 * Creates the `file` that `counterAnchor` needs: a small file of mode 0600 that is replaced atomically.
 *
 * @param path - The path of the file. Its directory must exist.
 * @param maxBytes - A longer file is refused with `ANCHOR_MALFORMED`. Default: 1024.
 */
export function headFile(path: string, maxBytes: number = MAX_FILE_BYTES): HeadFile {
  checkString('path', path)
  return {
    load: async () =>
      await readSmallFile(path, (found) => {
        if (!found.isFile() || found.size > maxBytes) {
          throw new RaftLogError(
            'ANCHOR_MALFORMED',
            'the anchor is not a regular file of the expected size; give the right path',
          )
        }
        if (hasModeBits(found, OTHERS_WRITE)) {
          throw new RaftLogError('DIRECTORY_UNSAFE', 'the anchor can be written by other users; set its mode to 0600')
        }
      }),
    save: async (bytes) => {
      await saveHead(path, bytes, async () => await Promise.resolve(true))
    },
  }
}
