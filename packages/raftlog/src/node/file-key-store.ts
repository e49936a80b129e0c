import { hash } from 'node:crypto'
import type { Stats } from 'node:fs'
import { lstat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { checkBytes, checkString } from '@leastwise/base'
import { hasModeBits } from '@leastwise/base/node/platform.ts'
import { syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import { RaftLogError } from '../errors.ts'
import type { KeyStore } from '../ports.ts'
import { readSmallFile, replaceSmallFile } from './small-file.ts'
import { ifThere } from './system-error.ts'

const OTHERS = 0o077
// Large enough for a key ring with two wrapped keys of the maximum size, and their ids.
const MAX_KEY_FILE_BYTES = 16 * 1024

function check(stats: Stats): void {
  if (!stats.isFile()) throw new RaftLogError('KEYS_MALFORMED', 'the key file is not a file; give the right path')
  if (hasModeBits(stats, OTHERS)) {
    throw new RaftLogError(
      'DIRECTORY_UNSAFE',
      'the key file is open to other users; set its mode to 0600 and rotate its keys',
    )
  }
  if (stats.size > MAX_KEY_FILE_BYTES) {
    throw new RaftLogError(
      'KEYS_MALFORMED',
      `the file of ${stats.size} bytes is not a key ring; give the right path of the key file`,
    )
  }
}

const digestOf = (keys: Uint8Array): string => hash('sha256', keys)
/** Changes with each write of a file, but not with its mode or its owner. */
const stampOf = ({ ino, size, mtimeMs }: Stats): string => `${ino} ${size} ${mtimeMs}`

/**
 * Creates a key store that keeps a log's key ring in one file of mode 0600. The file is replaced atomically.
 *
 * Several envelopes may share the file, if each has a store of its own. `save` is a compare-and-swap: it refuses to
 * replace keys that have changed since the last `load` or `save` of this store. Call `prune` only after each envelope
 * from before the rotation has finished writing, because its later records would be lost.
 *
 * @param path - The path of the file. Its directory must exist. To be able to copy the log without its keys, choose a
 *   path outside the log's directory.
 * @returns The store. `load` can reject with `KEYS_MALFORMED` or `DIRECTORY_UNSAFE`. `save` can reject with
 *   `LOG_BUSY`, `DISK_FULL`, `DIRECTORY_UNWRITABLE` or `LOG_FAILED`.
 *
 * @example
 * ```ts
 * import { statSync } from 'node:fs'
 * import { clearWrapper } from 'leastwise/raftlog'
 * import { createLog, fileKeyStore } from 'leastwise/raftlog/node'
 *
 * const keys = fileKeyStore('keys') // outside the directory `log`, so that a copy of the log has no keys
 * const ids = { clusterId: 'my-cluster', logId: 'node-1' }
 * await using log = await createLog({ ...ids, directory: 'log', keys, wrapper: clearWrapper })
 * assert.equal(statSync('keys').mode & 0o777, 0o600)
 * ```
 */
export function fileKeyStore(path: string): KeyStore {
  checkString('path', path)
  /**
   * The digests of the keys that `save` may replace: those of the last `load` or `save`, and of each failed `save`
   * since, which may have written them. It is null before the first `load`, so that a new store can take a copy.
   */
  let ownDigests: Set<string> | null = null
  /** The stamp of the file at the last `load` or `save`. It stands in for a content that can no longer be read. */
  let ownStamp: string | null = null
  const holdsOneOf = async (digests: ReadonlySet<string> | null): Promise<boolean> => {
    if (digests === null) return true
    const found = await ifThere(lstat(path))
    // Such a file has no keys that could be lost.
    if (found === null || !found.isFile() || found.size > MAX_KEY_FILE_BYTES) return true
    // The mode is not checked, because the new file gets the right one.
    return await readSmallFile(path, () => undefined).then(
      (present) => present === null || digests.has(digestOf(present)),
      () => stampOf(found) === ownStamp,
    )
  }
  return {
    load: async () => {
      const keys = await readSmallFile(path, (found) => {
        check(found)
        ownStamp = stampOf(found)
      })
      ownDigests = new Set(keys === null ? [] : [digestOf(keys)])
      // The last save may have ended before its flush, and the caller now relies on these keys. A disk that refuses the
      // flush must still give them, as for a backup.
      if (keys !== null) await syncDirectory(dirname(path)).catch(() => undefined)
      return keys
    },
    save: async (keys) => {
      checkBytes('the content of a file', keys)
      const digest = digestOf(keys)
      // A copy, because another call of this store must not change what this one compares with.
      const expectedDigests = ownDigests === null ? null : new Set([...ownDigests, digest])
      const outcome = await replaceSmallFile(path, keys, () => holdsOneOf(expectedDigests)).catch((error: unknown) => {
        ownDigests?.add(digest)
        throw error
      })
      if (outcome !== 'replaced')
        throw new RaftLogError('LOG_BUSY', 'another process or envelope has changed the key file; open the keys again')
      if (ownDigests === null) return
      ownDigests = new Set([digest])
      ownStamp = await lstat(path).then(stampOf, () => null)
    },
  }
}
