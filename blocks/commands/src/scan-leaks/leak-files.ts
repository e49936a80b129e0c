// Walks through directories, and searches each file for join tokens and unlock keys. It reports each file that it could
// not read.

import { closeSync, constants, fstatSync, lstatSync, openSync, readdirSync, readSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { ANY_NUMBER, copyData, having, isError, optional, type Rules, readOptions } from '@leastwise/base'
import { redact } from '@leastwise/tokens/leaks/leak-redaction.ts'
import { createByteScanner, MAX_MARK_BYTES, mayLeak } from './leak-bytes.ts'
import { type FileFinding, leaksInName, type UnreadReason } from './leak-finding.ts'
import { pointedAt } from './leak-pointer.ts'

/**
 * The default size limit for each file that {@link scanFiles} reads: 16 GiB. It allows whole disk images. It prevents a
 * sparse file of several terabytes from delaying a commit for an hour.
 */
export const MAX_SCANNED_FILE_BYTES: number = 16 * 2 ** 30

/** The limit for files that report a size of zero. Some such files of the kernel are endless. */
const MAX_UNSIZED_BYTES = 16 * 2 ** 20
const CHUNK_BYTES = 1 << 18
/** The scan yields to the event loop after this many bytes. Opening a file counts as `FILE_COST_BYTES`. */
const TURN_BYTES = 1 << 22
const FILE_COST_BYTES = 1 << 15
// The file may be replaced after it was listed. These flags prevent following a link and blocking on a pipe.
const OPEN_FLAGS = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK
/** The character that replaces invalid UTF-8 in a decoded name. */
const NO_TEXT = '\ufffd'

/** Options of {@link scanFiles}. */
export interface ScanFilesOptions {
  readonly signal: AbortSignal
  /** Files above this size are reported as `too-large`. The default is {@link MAX_SCANNED_FILE_BYTES}. */
  readonly maxFileBytes?: number
}

const SCAN_OPTIONS: Rules<ScanFilesOptions> = {
  signal: having('aborted', 'an AbortSignal'),
  maxFileBytes: optional(ANY_NUMBER),
}

type Kind = 'directory' | 'file' | 'symbolic-link' | 'special-file'

interface Place {
  /** The path for system calls. It is a buffer if a name is not valid UTF-8. */
  readonly name: Buffer | string
  /** The path for display. It may differ from `name` if that is not valid UTF-8. */
  readonly path: string
  /** The length of the part of `path` that was not already scanned as the path of a parent directory. */
  readonly nameLength: number
  /** Null for a path that the caller gave, whose kind is not known yet. */
  readonly kind: Kind | null
}

interface Typed {
  readonly isDirectory: () => boolean
  readonly isFile: () => boolean
  readonly isSymbolicLink: () => boolean
}

function kindOf(entry: Typed): Kind {
  if (entry.isFile()) return 'file'
  if (entry.isDirectory()) return 'directory'
  return entry.isSymbolicLink() ? 'symbolic-link' : 'special-file'
}

/**
 * Finds leaked tokens and keys in the contents and the names of files.
 *
 * Directories are searched recursively in the order of names, including hidden ones. Text and binary files are read in
 * constant memory, also if their names are not valid UTF-8. Symbolic links are not followed, and pipes, sockets and
 * devices are not opened. They are skipped inside a directory, and reported as unread if `paths` names them. An error
 * for one file is reported, and the scan continues.
 *
 * The scan reads UTF-8, UTF-16 and UTF-32, in files of up to 16 GiB. The command `leastwise-scan-leaks` also reports a
 * missing path, missing content of Git LFS and a shallow clone as unread.
 *
 * @param paths - Files and directories.
 * @returns The findings. Files are read only as the caller iterates. No finding contains a secret.
 * @throws RangeError if `maxFileBytes` is negative or not an integer.
 */
export function scanFiles(paths: Iterable<string>, options: ScanFilesOptions): AsyncGenerator<FileFinding, void, void> {
  return scanPaths(copyData(paths), readOptions('scanFiles', options, SCAN_OPTIONS))
}

async function* scanPaths(paths: Iterable<string>, options: ScanFilesOptions): AsyncGenerator<FileFinding, void, void> {
  const { signal, maxFileBytes = MAX_SCANNED_FILE_BYTES } = options
  if (!Number.isSafeInteger(maxFileBytes) || maxFileBytes < 0) {
    throw new RangeError('maxFileBytes must be a non-negative integer')
  }
  const buffer = Buffer.allocUnsafe(CHUNK_BYTES)
  let bytesSinceTurn = 0
  for (const path of paths) {
    const pendingPlaces: Place[] = [{ name: path, path, nameLength: path.length, kind: null }]
    for (let place = pendingPlaces.pop(); place !== undefined; place = pendingPlaces.pop()) {
      signal.throwIfAborted()
      yield* leaksInName(place.path, place.nameLength)
      const shown = redact(place.path)
      try {
        const kind = place.kind ?? kindOf(lstatSync(place.name))
        if (kind === 'directory') for (const inside of entriesOf(place)) pendingPlaces.push(inside)
        else if (kind === 'file')
          for (const finding of scanFile(place.name, shown, buffer, maxFileBytes)) {
            // A number counts bytes that were read. After enough of them, the event loop gets a turn.
            if (typeof finding !== 'number') yield finding
            else if ((bytesSinceTurn += finding) >= TURN_BYTES) {
              bytesSinceTurn = 0
              await setImmediate()
            }
            signal.throwIfAborted()
          }
        else if (place.kind === null) yield { type: 'unread', path: shown, reason: kind }
      } catch (error) {
        signal.throwIfAborted()
        yield { type: 'unread', path: shown, reason: reasonOf(error) }
      }
    }
  }
}

/** Returns the entries of a directory in reverse order of names, because the caller pops them from a stack. */
function entriesOf({ name, path }: Place): readonly Place[] {
  // `path.join` is not used, because it removes `link/..` from a path. The result can be another directory.
  const slash = path.endsWith('/') ? '' : '/'
  const entries = readdirSync(name, { encoding: 'buffer', withFileTypes: true }) as unknown as readonly (Typed & {
    readonly name: Buffer
  })[]
  return entries
    .toSorted((a, b) => b.name.compare(a.name))
    .map((entry) => {
      const text = entry.name.toString()
      const inside = path + slash + text
      const exact = typeof name === 'string' && !text.includes(NO_TEXT)
      return {
        name: exact ? inside : Buffer.concat([Buffer.from(name), Buffer.from(slash), entry.name]),
        path: inside,
        nameLength: text.length,
        kind: kindOf(entry),
      }
    })
}

/** Yields the findings of a file. Between them it yields numbers, which count the bytes that were read. */
function* scanFile(
  name: Buffer | string,
  shown: string,
  buffer: Buffer,
  maxBytes: number,
): Generator<FileFinding | number, void, void> {
  const file = openSync(name, OPEN_FLAGS)
  try {
    const status = fstatSync(file)
    if (!status.isFile()) return yield { type: 'unread', path: shown, reason: 'special-file' }
    if (status.size > maxBytes) return yield { type: 'unread', path: shown, reason: 'too-large' }
    const limit = status.size === 0 ? Math.min(maxBytes, MAX_UNSIZED_BYTES) : maxBytes
    yield FILE_COST_BYTES
    // Most files contain no prefix of a token or key. Only the other files are read again and scanned fully.
    const preview = yield* searchPrefixes(file, buffer, limit)
    if (preview === 'pointer') return yield { type: 'unread', path: shown, reason: 'pointer' }
    if (preview !== 'has-prefix') {
      if (preview.bytes > limit) return yield { type: 'unread', path: shown, reason: 'too-large' }
      return yield { type: 'scanned', path: shown, bytes: preview.bytes }
    }
    const scanner = createByteScanner()
    let bytes = 0
    for (;;) {
      const read = readSync(file, buffer, 0, CHUNK_BYTES, bytes)
      if (read === 0) return yield { type: 'scanned', path: shown, bytes }
      bytes += read
      // The file may grow while it is read, and some files of the kernel report a size of zero.
      if (bytes > limit) return yield { type: 'unread', path: shown, reason: 'too-large' }
      for (const found of scanner.push(buffer.subarray(0, read)))
        yield { type: 'leak', path: shown, place: 'content', ...found }
      yield read
    }
  } finally {
    closeSync(file)
  }
}

/**
 * The result of a quick search. `pointer` stands for a pointer of Git LFS. A file without a prefix gives the number of
 * bytes that were read, which exceeds the limit if the file is too large.
 */
type Preview = 'has-prefix' | 'pointer' | { readonly bytes: number }

/** Searches a file for the prefixes of tokens and keys. It yields the size of each chunk that it has read. */
function* searchPrefixes(file: number, buffer: Buffer, limit: number): Generator<number, Preview, void> {
  let bytes = 0
  for (let kept = 0; ;) {
    const read = readSync(file, buffer, kept, CHUNK_BYTES - kept, bytes)
    if (read === 0 || bytes > limit) return { bytes }
    const seen = buffer.subarray(0, kept + read)
    if (mayLeak(seen)) return 'has-prefix'
    if (bytes === 0 && pointedAt(seen) !== null) return 'pointer'
    bytes += read
    // A prefix may span two chunks, so the end of this chunk is kept for the next search.
    kept = Math.min(seen.length, MAX_MARK_BYTES - 1)
    seen.copy(buffer, 0, seen.length - kept)
    yield read
  }
}

/** Maps an error of the file system to the reason why a file was not read. */
export function reasonOf(error: unknown): UnreadReason {
  const code = isError(error) && 'code' in error ? error.code : undefined
  if (code === 'ENOENT' || code === 'ENOTDIR') return 'absent'
  if (code === 'EACCES' || code === 'EPERM') return 'denied'
  return code === 'ELOOP' ? 'symbolic-link' : 'failed'
}
