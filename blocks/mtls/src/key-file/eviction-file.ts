// Stores the evictions that a node knows in a file, so that it still refuses those peers after a restart.

import {
  createSerialQueue,
  OBJECT,
  optional,
  RANDOM,
  type Rules,
  readPureOptions,
  type SerialQueue,
} from '@leastwise/base'
import { systemDigest, systemRandom } from '@leastwise/base/node/crypto.ts'
import type { ClusterId } from '@leastwise/identity/certificate/names/node-identity.ts'
import { CLUSTER_ID } from '@leastwise/identity/certificate/option-rules.ts'
import { IdentityError } from '@leastwise/identity/errors.ts'
import type { RandomSource } from '@leastwise/identity/ports.ts'
import type { EvictionView } from '@leastwise/membership/eviction/eviction-view.ts'
import {
  decodeEvictionView,
  encodeEvictionView,
  MAX_EVICTION_VIEW_BYTES,
} from '@leastwise/membership/eviction/view-codec.ts'
import { warnOfSecondWriter } from '@leastwise/storage/directory/second-writer.ts'
import { type Files, systemFiles } from './files.ts'
import { heldPlace } from './held-place.ts'
import { OtherWriterError, removeLeftovers, replaceFile } from './replace-file.ts'

/**
 * The file in which a node stores the evictions that it knows. With it, the node refuses the same peers after a
 * restart, even if no manager can be reached.
 */
export interface EvictionFile {
  /**
   * Reads the stored evictions, or returns `null` if the file does not exist. Rejects with `EVICTION_FILE_MALFORMED` if
   * the file is damaged, and with `EVICTION_FILE_FAILED` if it cannot be read.
   */
  readonly load: () => Promise<EvictionView | null>
  /**
   * Replaces the file atomically. The content is durable when the promise resolves. Rejects with
   * `EVICTION_FILE_FAILED`. If another process has stored a newer view since the last `load` or `save`, that one stays.
   */
  readonly save: (view: EvictionView) => Promise<void>
}

/** Options of {@link openEvictionFile}. `files` and `random` default to those of the system. */
export interface EvictionFileOptions {
  readonly clusterId: ClusterId
  readonly files?: Files
  readonly random?: RandomSource
}

const FILE_OPTIONS: Rules<EvictionFileOptions> = {
  clusterId: CLUSTER_ID,
  files: optional(OBJECT),
  random: optional(RANDOM),
}

const WRITABLE_BY_OTHERS = 0o022

function failed(cause: unknown): IdentityError {
  const remedy =
    cause instanceof OtherWriterError
      ? 'another process is using their file, so give each process its own'
      : 'see the cause, and check the disk and the file permissions'
  return new IdentityError('EVICTION_FILE_FAILED', `the stored evictions cannot be read or written; ${remedy}`, {
    cause,
  })
}

/**
 * Opens the file in which a node keeps evictions. It need not exist. Put it beside the node's key file, in a directory
 * that no other user may write to. An attacker who can replace this file can make the node forget an eviction until the
 * next list comes. The directory stays open until `close`.
 *
 * @throws {@link IdentityError} `EVICTION_FILE_FAILED` if the directory cannot be read.
 */
export async function openEvictionFile(
  path: string,
  options: EvictionFileOptions,
): Promise<EvictionFile & AsyncDisposable & { readonly close: () => Promise<void> }> {
  const checked = readPureOptions('openEvictionFile', options, FILE_OPTIONS)
  const { clusterId, files = systemFiles, random = systemRandom } = checked
  // The directory is held open, so that a rename cannot redirect the file. `place.guard` refuses calls after `close`.
  const place = heldPlace(files, path)
  await place
    .path()
    .then(async (heldPath) => {
      await removeLeftovers(files, heldPath)
    })
    .catch(async (error: unknown) => {
      await place.close()
      throw failed(error)
    })
  const read = async (): Promise<EvictionView | null> => {
    const storedFile = await files.read(await place.path(), MAX_EVICTION_VIEW_BYTES).catch((error: unknown) => {
      throw failed(error)
    })
    if (storedFile === null) return null
    const user = files.user()
    const isOpenToOthers = user !== null && (storedFile.owner !== user || (storedFile.mode & WRITABLE_BY_OTHERS) !== 0)
    if (storedFile.bytes === null || isOpenToOthers) {
      throw new IdentityError(
        'EVICTION_FILE_MALFORMED',
        'the stored evictions are too large, or not in a regular file that only this user can access; remove them, and the next list of a manager brings all of them again',
      )
    }
    return decodeEvictionView(storedFile.bytes, clusterId, systemDigest)
  }
  /** The highest sequence number that the file can have without another process. It is null before the first call. */
  let ownSequence: number | null = null
  const mayReplace = async (formerSequence: number, { sequence, validUntil }: EvictionView): Promise<boolean> => {
    // A damaged file is replaced.
    const stored = await read().catch(() => null)
    if (stored === null || stored.sequence <= Math.max(formerSequence, sequence)) return true
    if (stored.validUntil >= validUntil) return false
    // A later list with a lower number may come from a restored CA, whose new evictions must be stored.
    warnOfSecondWriter(path, `its evictions up to the number ${stored.sequence} may be lost until the next list`)
    return true
  }
  const inTurn: SerialQueue = place.guard(createSerialQueue())
  return {
    load: async () =>
      await inTurn(async () => {
        const view = await read()
        ownSequence = view?.sequence ?? 0
        return view
      }),
    save: async (given) => {
      const bytes = encodeEvictionView(given, clusterId, systemDigest)
      const view = { ...given }
      await inTurn(async () => {
        const formerSequence = ownSequence
        const check = formerSequence === null ? undefined : () => mayReplace(formerSequence, view)
        await replaceFile(files, await place.path(), bytes, random, check).catch((error: unknown) => {
          if (formerSequence !== null) ownSequence = Math.max(formerSequence, view.sequence)
          throw failed(error)
        })
        ownSequence = view.sequence
      })
    },
    close: place.close,
    [Symbol.asyncDispose]: place.close,
  }
}
