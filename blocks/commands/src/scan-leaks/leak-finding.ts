// The results of a search for leaked tokens and keys in files.

import { redact } from '@leastwise/tokens/leaks/leak-redaction.ts'
import { findLeaks, type Leak } from '@leastwise/tokens/leaks/leak-scanner.ts'
import { fingerprintOf } from './leak-bytes.ts'

/**
 * A token or key that was found in a file.
 *
 * `path` is the path as it was given or found, with any secret in it redacted. So it is safe to print.
 */
export interface FileLeak {
  readonly type: 'leak'
  readonly path: string
  /**
   * Where the leak is: in the file's content, in the message of a commit or tag, or in the file's name. For `name`, the
   * line, column and offset refer to the path.
   */
  readonly place: 'content' | 'message' | 'name'
  readonly leak: Leak
  /** The first 32 hex digits of the SHA-256 of the token or key. It identifies the secret without revealing it. */
  readonly fingerprint: string
  /** In a scan of a Git history: the commit that introduced the leak. */
  readonly commit?: string
}

/**
 * The reason why a file was not scanned, or was scanned only in part.
 *
 * - `absent`: The file does not exist.
 * - `denied`: The operating system denied access.
 * - `failed`: Reading failed for another reason.
 * - `history-cut`: The Git clone is shallow.
 * - `nothing-piped`: The piped input was empty.
 * - `pointer`: The file points to content of Git LFS that was not fetched.
 * - `special-file`: The given path is a pipe, a socket or a device.
 * - `symbolic-link`: The given path is a symbolic link.
 * - `too-large`: The file exceeds the size limit.
 */
export type UnreadReason =
  | 'absent'
  | 'denied'
  | 'failed'
  | 'history-cut'
  | 'nothing-piped'
  | 'pointer'
  | 'special-file'
  | 'symbolic-link'
  | 'too-large'

/** Reports a file or directory that could not be scanned completely. It may contain leaks that were not found. */
export interface FileUnread {
  readonly type: 'unread'
  /** The path, with any secret in it redacted. */
  readonly path: string
  readonly reason: UnreadReason
  readonly commit?: string
}

/** Reports that a file was scanned completely. It follows the leaks that were found in that file. */
export interface FileScanned {
  readonly type: 'scanned'
  /** The path, with any secret in it redacted. */
  readonly path: string
  readonly bytes: number
  readonly commit?: string
}

/** One result of a file scan: a leak, a file that could not be read, or a file that was scanned completely. */
export type FileFinding = FileLeak | FileUnread | FileScanned

/**
 * Returns the leaks in a path that end within its last `nameLength` characters. Earlier leaks are in the path of a
 * parent directory, and were already reported for that directory.
 */
export function leaksInName(path: string, nameLength: number = path.length): readonly FileLeak[] {
  // Each token or key begins with `SWM`, and each share of a key with `LWS`.
  if (!path.includes('SWM') && !path.includes('LWS')) return []
  const start = path.length - nameLength
  return findLeaks(path)
    .filter((leak) => leak.offset + leak.length > start)
    .map((leak) => ({
      type: 'leak',
      path: redact(path),
      place: 'name',
      leak,
      fingerprint: fingerprintOf(path.slice(leak.offset, leak.offset + leak.length)),
    }))
}
