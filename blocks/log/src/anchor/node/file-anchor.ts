// An anchor remembers the end of a log outside that log, so that a rollback of the log's disk is noticed. This one is a
// file.
//
// A head is the anchor's record of the end of the log.

import { checkString, copyArgument, createSerialQueue } from '@leastwise/base'
import {
  type AnchorHead,
  decodeAnchorHead,
  encodeAnchorHead,
  MAX_HEAD_BYTES,
} from '@leastwise/raftlog/contract/anchor-head.ts'
import type { RollbackAnchor } from '@leastwise/raftlog/contract/rollback-anchor.ts'
import { planAdvance } from '../advance-rule.ts'
import { contentIdOf, headWriter, readHead } from './head-file.ts'

const decodeIfThere = (bytes: Uint8Array | null): AnchorHead | null => (bytes === null ? null : decodeAnchorHead(bytes))

/**
 * Creates a rollback anchor in a file of mode 0600. Put the file on another disk, or on a network share. An attacker
 * who can roll back the disk of the log must not be able to roll back this file.
 *
 * If two processes advance the anchor at once, one of them gets `ANCHOR_CONFLICT`.
 *
 * @param path - The path of the file. Its directory must exist.
 * @returns The anchor. Its methods can also reject with `DIRECTORY_UNSAFE`, `DIRECTORY_UNWRITABLE`, `DISK_FULL` or
 *   `LOG_FAILED`.
 *
 * @example
 * ```ts
 * import { fileAnchor } from 'leastwise/raftlog/node'
 *
 * const anchor = fileAnchor('head') // for `openManager({ log: { anchor } })`; use a path on another disk
 * assert.equal(await anchor.read(), null) // No log has used it yet.
 * ```
 */
export function fileAnchor(path: string): RollbackAnchor {
  checkString('path', path)
  const inOrder = createSerialQueue()
  const read = async (): Promise<Uint8Array | null> => await readHead(path, MAX_HEAD_BYTES)
  const replace = headWriter(path, async () => contentIdOf(await read()))
  return {
    read: async (options) => {
      options?.signal?.throwIfAborted()
      return await inOrder(async () => decodeIfThere(await read()))
    },
    advance: async (next, last, options) => {
      const head = copyArgument(next)
      const after = copyArgument(last)
      options?.signal?.throwIfAborted()
      await inOrder(async () => {
        // Read the file each time, because another process may have advanced the anchor. Each further round follows
        // such an advance.
        for (;;) {
          const stored = await read()
          // `planAdvance` refuses a head that does not follow the stored one, and says whether the file must change.
          if (!planAdvance(decodeIfThere(stored), head, after).write) return
          if (await replace(encodeAnchorHead(head), contentIdOf(stored))) return
        }
      })
    },
  }
}
