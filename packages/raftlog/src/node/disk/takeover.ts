// A process in another sandbox cannot reach the socket of a lock, and takes the lock over. Its holder must notice that.
// Two writers would lose each other's entries, so the former holder then refuses all further writes.
//
// A segment is one file of the log. The names of segments sort by age, and '' stands for no segment.

import { lstatSync, readdirSync, readFileSync, type Stats } from 'node:fs'
import { join } from 'node:path'
import { RaftLogError } from '../../errors.ts'
import { parseFileName } from '../../format/file-names.ts'
import type { DirectoryLock } from './directory-lock.ts'

/** Finds a second writer of a locked directory. */
export interface TakeoverWatch {
  /**
   * Throws after a takeover. The new holder locks before it reads, so it has each write that precedes a passed check.
   */
  readonly check: () => void
  /** Call it before each own rename, so that this writer's new segment is not taken for that of another. */
  readonly renaming: (from: string, to: string) => void
}

const isSegment = (name: string): boolean => parseFileName(name)?.kind === 'segment'

const statOf = (path: string): Stats | undefined => lstatSync(path, { throwIfNoEntry: false })

/** It looks up paths, because gVisor does not refresh the number of links of an open file. */
export function watchForTakeover(directory: string, lock: DirectoryLock): TakeoverWatch {
  const lastSegmentOnDisk = (): string => readdirSync(directory).filter(isSegment).sort().at(-1) ?? ''
  let newestSegment: { readonly name: string; readonly ino?: number | undefined } = { name: lastSegmentOnDisk() }
  /** The lock file as it was when it last named this holder. */
  let ownLockFile: Stats | undefined
  let isTakenOver = false

  const isForeign = (lockFile: Stats): boolean => {
    if (lockFile.ino === ownLockFile?.ino && lockFile.mtimeMs === ownLockFile.mtimeMs) return false
    if (readFileSync(lock.path, 'utf8') !== lock.text) return true
    ownLockFile = lockFile
    return false
  }
  const findsOtherHolder = (): boolean => {
    const lockFile = statOf(lock.path)
    if (lockFile?.isFile() === true) return isForeign(lockFile)
    // Either the other holder has closed the log again, or somebody has only removed the file.
    // Another holder would have added a segment, or replaced the newest one by a copy.
    if (lastSegmentOnDisk() > newestSegment.name) return true
    const { name, ino: ownInode } = newestSegment
    const inodeOnDisk = statOf(join(directory, name))?.ino ?? ownInode
    return ownInode !== undefined && inodeOnDisk !== ownInode
  }
  return {
    check: () => {
      try {
        isTakenOver ||= findsOtherHolder()
      } catch {
        // A moved directory, or a lack of descriptors, proves no second writer.
      }
      // No recovery follows this code, so two writers do not take the log from each other in turns.
      if (isTakenOver)
        throw new RaftLogError(
          'LOG_MISSING',
          'another process has opened this log; stop one of the two processes, and restart the other',
        )
    },
    renaming: (from, to) => {
      if (isSegment(to) && to >= newestSegment.name)
        newestSegment = { name: to, ino: statOf(join(directory, from))?.ino }
    },
  }
}
