// A process in another sandbox cannot reach the socket of a lock, and takes the lock over. Its holder must notice that.

import { lstatSync, readdirSync, readFileSync, type Stats } from 'node:fs'
import { join } from 'node:path'
import { RaftLogError } from '../../errors.ts'
import { parseFileName } from '../../format/file-names.ts'
import type { DirectoryLock } from './directory-lock.ts'

/** Finds a second writer of a locked directory. */
export interface TakeoverWatch {
  /** Throws after a takeover. The new holder locks before it reads, so it has each write that precedes a passed check. */
  readonly check: () => void
  /** Call it before each own rename. */
  readonly renaming: (from: string, to: string) => void
}

const isSegment = (name: string): boolean => parseFileName(name)?.kind === 'segment'

const statOf = (path: string): Stats | undefined => lstatSync(path, { throwIfNoEntry: false })

/** It looks up paths, because gVisor does not refresh the number of links of an open file. */
export function watchForTakeover(directory: string, lock: DirectoryLock): TakeoverWatch {
  const lastSegment = (): string => readdirSync(directory).filter(isSegment).sort().at(-1) ?? ''
  let newest: { readonly name: string; readonly ino?: number | undefined } = { name: lastSegment() }
  /** The lock file as it was when it last named this holder. */
  let own: Stats | undefined
  let isTaken = false

  const isForeign = (found: Stats): boolean => {
    if (found.ino === own?.ino && found.mtimeMs === own.mtimeMs) return false
    if (readFileSync(lock.path, 'utf8') !== lock.text) return true
    own = found
    return false
  }
  const look = (): boolean => {
    const found = statOf(lock.path)
    if (found?.isFile() === true) return isForeign(found)
    // Either the other holder has closed the log again, or somebody has only removed the file.
    const { name, ino } = newest
    return lastSegment() > name || (ino !== undefined && (statOf(join(directory, name))?.ino ?? ino) !== ino)
  }
  return {
    check: () => {
      try {
        isTaken ||= look()
      } catch {
        // A moved directory, or a lack of descriptors, proves no second writer.
      }
      // No recovery follows this code, so two writers do not take the log from each other in turns.
      if (isTaken)
        throw new RaftLogError('LOG_MISSING', 'another process has opened this log; run only one, and restart it')
    },
    renaming: (from, to) => {
      if (isSegment(to) && to >= newest.name) newest = { name: to, ino: statOf(join(directory, from))?.ino }
    },
  }
}
