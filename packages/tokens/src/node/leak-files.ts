import { closeSync, constants, fstatSync, lstatSync, openSync, readdirSync, readSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { isError } from '@leastwise/base'
import { redact } from '../leaks/leak-redaction.ts'
import { createByteScanner, MAX_MARK_BYTES, mayLeak } from './leak-bytes.ts'
import { type FileFinding, leaksInName, type UnreadReason } from './leak-finding.ts'
import { pointedAt } from './leak-pointer.ts'

/** 16 GiB. Whole disk images fit; a sparse file that claims to have terabytes does not keep a commit waiting for an hour. */
export const MAX_SCANNED_FILE_BYTES: number = 16 * 2 ** 30

/** For files that claim to be empty, as those of the kernel do: some of them have no end. */
const MAX_UNSIZED_BYTES = 16 * 2 ** 20
const CHUNK_BYTES = 1 << 18
/** After so many bytes others get their turn; a file counts for as many as reading them takes as long as opening it. */
const TURN_BYTES = 1 << 22
const FILE_COST_BYTES = 1 << 15
// What is opened is what was looked at: no link that was put in its place meanwhile, and no waiting for the other end of a pipe.
const OPEN_FLAGS = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK
const NO_TEXT = '\ufffd'

/** Options of {@link scanFiles}. */
export interface ScanFilesOptions {
  readonly signal: AbortSignal
  /** A file beyond this size is told as `too-large`; {@link MAX_SCANNED_FILE_BYTES} unless said otherwise. */
  readonly maxFileBytes?: number
}

type Kind = 'directory' | 'file' | 'symbolic-link' | 'special-file'

interface Place {
  /** As the system has it: a name need not be UTF-8. */
  readonly name: Buffer | string
  /** The same to be shown, which may be another path. */
  readonly path: string
  /** How much of the path is its own name and not that of a directory which was visited before. */
  readonly nameLength: number
  /** Null where it was named and not met on the way. */
  readonly kind: Kind | null
}

interface Typed {
  readonly isDirectory: () => boolean
  readonly isFile: () => boolean
  readonly isSymbolicLink: () => boolean
}

const kindOf = (entry: Typed): Kind =>
  entry.isFile()
    ? 'file'
    : entry.isDirectory()
      ? 'directory'
      : entry.isSymbolicLink()
        ? 'symbolic-link'
        : 'special-file'

/**
 * Finds leaks in files, and in the names of files.
 *
 * Directories are walked to their end, in the order of names, hidden ones too. Files of any kind are read, byte by byte and in constant
 * memory, whatever their names are made of. Symbolic links are not followed, and pipes, sockets and devices are not opened: met on the way they are passed over, named in
 * `paths` they are told as unread. Trouble with one file is told and does not end the scan.
 *
 * It reads UTF-8, UTF-16 and UTF-32, in files of up to 16 GiB. The command also reports a missing path, content of Git
 * LFS and a shallow clone as unread.
 *
 * @param paths - Files and directories.
 * @returns An iterator driven by the caller. No path or leak in it holds a secret.
 * @throws RangeError if `maxFileBytes` is not a whole number from 0.
 */
export async function* scanFiles(
  paths: Iterable<string>,
  options: ScanFilesOptions,
): AsyncGenerator<FileFinding, void, void> {
  const { signal, maxFileBytes = MAX_SCANNED_FILE_BYTES } = options
  if (!Number.isSafeInteger(maxFileBytes) || maxFileBytes < 0) {
    throw new RangeError('maxFileBytes is not a whole number from 0')
  }
  const buffer = Buffer.allocUnsafe(CHUNK_BYTES)
  let spent = 0
  for (const path of paths) {
    const ahead: Place[] = [{ name: path, path, nameLength: path.length, kind: null }]
    for (let place = ahead.pop(); place !== undefined; place = ahead.pop()) {
      signal.throwIfAborted()
      yield* leaksInName(place.path, place.nameLength)
      const shown = redact(place.path)
      try {
        const kind = place.kind ?? kindOf(lstatSync(place.name))
        if (kind === 'directory') for (const inside of entriesOf(place)) ahead.push(inside)
        else if (kind === 'file')
          for (const finding of scanFile(place.name, shown, buffer, maxFileBytes)) {
            if (typeof finding !== 'number') yield finding
            else if ((spent += finding) >= TURN_BYTES) {
              spent = 0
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

/** What stands in a directory, in the order in which it is taken from the end of a list. */
function entriesOf({ name, path }: Place): readonly Place[] {
  // Not `join`, which shortens `link/..` to another directory.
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

/** Findings, and between them what reading has cost. */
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
    // Nearly all files have nothing that looks like a leak. Only the others are read with all care, once more from their beginning.
    const looked = yield* look(file, buffer, limit)
    if (looked === 'pointer') return yield { type: 'unread', path: shown, reason: 'pointer' }
    if (looked !== null)
      return yield looked > limit
        ? { type: 'unread', path: shown, reason: 'too-large' }
        : { type: 'scanned', path: shown, bytes: looked }
    const scanner = createByteScanner()
    let bytes = 0
    for (;;) {
      const read = readSync(file, buffer, 0, CHUNK_BYTES, bytes)
      if (read === 0) return yield { type: 'scanned', path: shown, bytes }
      bytes += read
      // It may grow while it is read, and some files of the kernel claim to have no size at all.
      if (bytes > limit) return yield { type: 'unread', path: shown, reason: 'too-large' }
      for (const found of scanner.push(buffer.subarray(0, read)))
        yield { type: 'leak', path: shown, place: 'content', ...found }
      yield read
    }
  } finally {
    closeSync(file)
  }
}

/** How many bytes a file without anything like a leak has, at least one more than the limit if it goes beyond; null where there may be one. */
function* look(file: number, buffer: Buffer, limit: number): Generator<number, number | 'pointer' | null, void> {
  let bytes = 0
  for (let kept = 0; ; ) {
    const read = readSync(file, buffer, kept, CHUNK_BYTES - kept, bytes)
    if (read === 0 || bytes > limit) return bytes
    const seen = buffer.subarray(0, kept + read)
    if (mayLeak(seen)) return null
    if (bytes === 0 && pointedAt(seen) !== null) return 'pointer'
    bytes += read
    kept = Math.min(seen.length, MAX_MARK_BYTES - 1)
    seen.copy(buffer, 0, seen.length - kept)
    yield read
  }
}

/** Why the system gave no content. */
export function reasonOf(error: unknown): UnreadReason {
  const code = isError(error) && 'code' in error ? error.code : undefined
  if (code === 'ENOENT' || code === 'ENOTDIR') return 'absent'
  if (code === 'EACCES' || code === 'EPERM') return 'denied'
  return code === 'ELOOP' ? 'symbolic-link' : 'failed'
}
