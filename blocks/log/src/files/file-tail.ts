// A flush is faster if the file does not grow. So a segment may have a tail behind its last frame: preallocated zeros,
// or the old content of a reused file. The tail is no part of the log, and a reader must never take it for a frame.

import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import type { AppendHandle } from '@leastwise/raftlog/ports.ts'
import { FRAME_HEAD_BYTES } from './frame.ts'
import type { SpareFile } from './spare-files.ts'

// Preallocation is worthwhile only if one step has room for this many frames. With fewer, writing the zeros costs about
// as much as it saves.
const MIN_FRAMES_PER_STEP = 16

interface FileTail {
  /**
   * Returns how many zeros to write after a frame that ends at this offset of a reused file. The zeros cover one frame
   * head, so that old content is not mistaken for an unfinished frame. They continue to the end of the block, because a
   * partial write of a block would make the system read it first.
   */
  readonly zerosAfter: (frameEnd: number) => number
  /** Adds zeros if the tail has no room for another frame of this size. */
  readonly preallocate: (frameEnd: number, frameBytes: number) => Promise<void>
  /** Removes the tail, and flushes the file. Returns false, and does nothing, if there is no tail. */
  readonly cut: () => Promise<boolean>
}

/** `ahead` has the file's calls for preallocation. A storage that cannot preallocate lacks it. */
export function createFileTail({ ahead }: AppendHandle, reusedFile: SpareFile | null): FileTail {
  const blockBytes = ahead?.blockBytes ?? 1
  let oldContentEnd = reusedFile?.sizeBytes ?? 0
  let tailEnd = oldContentEnd
  let hasTail = reusedFile !== null
  let isDiskFull = false
  return {
    zerosAfter: (frameEnd) => {
      const blockEnd = Math.ceil((frameEnd + FRAME_HEAD_BYTES) / blockBytes) * blockBytes
      const zerosEnd = Math.min(blockEnd, oldContentEnd)
      return Math.max(0, zerosEnd - frameEnd)
    },
    preallocate: async (frameEnd, frameBytes) => {
      if (ahead === undefined || isDiskFull) return
      const hasRoom = tailEnd - frameEnd >= frameBytes
      const isWorthwhile = frameBytes * MIN_FRAMES_PER_STEP <= ahead.stepBytes
      if (hasRoom || !isWorthwhile) return
      hasTail = true
      try {
        await ahead.fill()
        tailEnd = Math.max(tailEnd, frameEnd + ahead.stepBytes)
      } catch (error) {
        // Preallocation is optional, and the disk may still have room for entries. So a full disk does not stop the
        // log.
        isDiskFull = error instanceof RaftLogError && error.code === 'DISK_FULL'
        if (!isDiskFull) throw error
      }
    },
    cut: async () => {
      if (ahead === undefined || !hasTail) return false
      await ahead.cut()
      hasTail = false
      oldContentEnd = 0
      tailEnd = 0
      return true
    },
  }
}
