// Decides whether an obsolete segment file is removed, or kept for a new segment to overwrite, which is faster. A file
// is never reused while a reader may have it open, if it has data under a former key, or in the log of a Raft node.

import { generationOf } from '@leastwise/raftlog/format/file-header.ts'
import type { Segment } from './directory-scan.ts'
import { temporaryName } from './file-names.ts'
import type { LogContext } from './log-context.ts'

// Specification: writing of files
// - spare files: A segment that is no longer needed can get its temporary name again. A later segment reuses it, unless
//   it is being read or it is under another data key. The log of a Raft node keeps no spare files.
// - unused bytes: Zeros and old content after the last frame are not part of the log. They are cut off before a further
//   segment gets its name, and when the log is closed.

/** An obsolete segment file that a new segment can overwrite. */
export interface SpareFile {
  readonly name: string
  /** The generation number in the heads of the file's old frames. */
  readonly life: number
  readonly sizeBytes: number
  readonly keyId: string
}

/** Two spare files of the default size take 128 MiB. An application that compacts often never needs a third. */
const MAX_SPARES = 2

/**
 * Keeps obsolete segment files for reuse. Overwriting is faster than growing a file, because a flush then writes no
 * file system metadata. Spare files have temporary names, so the next opening of the log removes them. Only files under
 * the current data key are kept.
 */
export interface SpareFiles {
  /**
   * Removes these segments, or keeps the largest as spare files. It also removes spare files under an old data key.
   * Resolves when that is durable. With `mustErase`, no spare file remains.
   */
  readonly drop: (obsoleteFiles: readonly Segment[], mustErase?: boolean) => Promise<void>
  /** Hands the largest spare file over to the caller. Returns null if there is none under the current data key. */
  readonly take: () => SpareFile | null
  /**
   * Registers a reader, until the returned function is called. While there is a reader, dropped segments are removed
   * and not reused, because the reader may have them open.
   */
  readonly hold: () => () => void
  /** Removes all spare files. */
  readonly clear: () => Promise<void>
}

export function spareFiles({ files, keys }: LogContext): SpareFiles {
  // Sorted by size, with the largest file first.
  let spares: readonly SpareFile[] = []
  let readerCount = 0

  const isUnderWriteKey = ({ keyId }: { readonly keyId: string }): boolean => keyId === keys.writeKeyId()
  const remove = async (obsoleteFiles: readonly SpareFile[]): Promise<void> => {
    for (const { name } of obsoleteFiles) await files.remove(name)
  }
  return {
    drop: async (obsoleteFiles, mustErase = false) => {
      const mayKeep = !mustErase && files.reuse !== undefined && readerCount === 0
      const newSpares: SpareFile[] = []
      for (const segment of obsoleteFiles) {
        const { name, keyId, sizeBytes, header } = segment
        if (mayKeep && isUnderWriteKey(segment)) {
          const spare = { name: temporaryName(name), life: generationOf(header), sizeBytes, keyId }
          await files.rename(name, spare.name)
          newSpares.push(spare)
        } else await files.remove(name)
      }
      const sparesBySize = [...spares, ...newSpares].sort((spare, otherSpare) => otherSpare.sizeBytes - spare.sizeBytes)
      const keptSpares = mustErase ? [] : sparesBySize.filter(isUnderWriteKey).slice(0, MAX_SPARES)
      const surplusSpares = sparesBySize.filter((spare) => !keptSpares.includes(spare))
      await remove(surplusSpares)
      if (obsoleteFiles.length + surplusSpares.length > 0) await files.syncDirectory()
      // Offer the files for reuse only now. Before the sync, a crash could bring back their old names.
      spares = keptSpares
    },
    take: () => {
      const [largest = null, ...others] = spares
      if (largest === null || !isUnderWriteKey(largest)) return null
      spares = others
      return largest
    },
    hold: () => {
      readerCount += 1
      let isHeld = true
      return () => {
        if (isHeld) readerCount -= 1
        isHeld = false
      }
    },
    clear: async () => {
      const obsoleteFiles = spares
      spares = []
      await remove(obsoleteFiles)
    },
  }
}
