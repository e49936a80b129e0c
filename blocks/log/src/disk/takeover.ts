// The holder of a directory's lock shows by a socket that it is alive. A process in another sandbox may not reach that
// socket, and then takes the lock over. Two writers would lose each other's entries. So the former holder must notice
// the takeover, and refuse all further writes.
//
// A segment is one file of the log. The names of segments sort by age, and '' stands for no segment.

import { lstatSync, readdirSync, readFileSync, type Stats } from 'node:fs'
import { join } from 'node:path'
import { RaftLogError } from '@leastwise/raftlog/errors.ts'
import { parseFileName } from '../files/file-names.ts'
import type { DirectoryLock } from './directory-lock.ts'

/** Finds a second writer of a locked directory. */
export interface TakeoverWatch {
  /**
   * Throws after a takeover. A new holder takes the lock before it reads the log. So if this check passes, any new
   * holder will read all writes that were made before the check.
   */
  readonly check: () => void
  /** Call it before each own rename, so that this writer's new segment is not taken for that of another. */
  readonly renaming: (from: string, to: string) => void
}

const isSegment = (name: string): boolean => parseFileName(name)?.kind === 'segment'

const statOf = (path: string): Stats | undefined => lstatSync(path, { throwIfNoEntry: false })

/**
 * Each check looks its files up by path. The number of links of an open file would not show a replacement, because
 * gVisor does not refresh that number.
 */
export function watchForTakeover(directory: string, lock: DirectoryLock): TakeoverWatch {
  const lastSegmentOnDisk = (): string => readdirSync(directory).filter(isSegment).sort().at(-1) ?? ''
  // The newest segment that this writer knows. Its inode, `ino`, is known only if this writer has put it in place.
  let newestSegment: { readonly name: string; readonly ino?: number | undefined } = { name: lastSegmentOnDisk() }
  /** The lock file as it was when it last named this holder. */
  let ownLockFile: Stats | undefined
  let isTakenOver = false

  const isForeign = (lockFile: Stats): boolean => {
    // An unchanged lock file need not be read again.
    if (lockFile.ino === ownLockFile?.ino && lockFile.mtimeMs === ownLockFile.mtimeMs) return false
    if (readFileSync(lock.path, 'utf8') !== lock.text) return true
    ownLockFile = lockFile
    return false
  }
  const findsOtherHolder = (): boolean => {
    const lockFile = statOf(lock.path)
    if (lockFile?.isFile() === true) return isForeign(lockFile)
    // The lock file is gone. Either another holder has come and closed the log again, or somebody has only removed the
    // file. The segments tell these cases apart: another holder would have added a segment.
    if (lastSegmentOnDisk() > newestSegment.name) return true
    // Or that holder would have replaced our newest segment by a copy, which has another inode. A missing segment
    // proves nothing, and neither does one whose inode we never knew.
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
      // `log-recovery.ts` never opens a log again after `LOG_MISSING`. Otherwise two writers would keep taking the log
      // from each other.
      if (isTakenOver)
        throw new RaftLogError(
          'LOG_MISSING',
          'another process has opened this log; stop one of the two processes, and restart the other',
        )
    },
    renaming: (from, to) => {
      // A rename keeps the inode, so the file at `from` already has the inode of the new segment.
      if (isSegment(to) && to >= newestSegment.name)
        newestSegment = { name: to, ino: statOf(join(directory, from))?.ino }
    },
  }
}
