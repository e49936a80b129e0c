// Runs git for the search for leaked tokens and keys, and scans the contents that git has stored.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { isError, withoutPrototype } from '@leastwise/base'
import { withSafeKill } from '@leastwise/base/node/safe-kill.ts'
import { redact } from '@leastwise/tokens/leaks/leak-redaction.ts'
import { byteReader } from './leak-byte-reader.ts'
import { createByteScanner } from './leak-bytes.ts'
import { scanFiles } from './leak-files.ts'
import { type FileFinding, leaksInName } from './leak-finding.ts'
import { MAX_POINTER_BYTES, pointedAt } from './leak-pointer.ts'

const MAX_ERROR_CHARS = 2000
/**
 * Git's messages are only shown, never parsed. They are in English, so that users can search for them. Missing content
 * is not fetched.
 */
const environment = (): NodeJS.ProcessEnv => withoutPrototype({ ...process.env, LC_ALL: 'C', GIT_NO_LAZY_FETCH: '1' })

/** A git command has failed. The message is git's error output. */
export class GitError extends Error {
  override readonly name = 'GitError'
}

/** A file in git's index or history. */
export interface GitFile {
  /** The path, relative to the root of the work tree. */
  readonly path: string
  /** The id of the git object with the content. `null` for a submodule, whose content is in another repository. */
  readonly object: string | null
  /** The commit that introduced the content. */
  readonly commit?: string
}

interface Options {
  readonly signal: AbortSignal
}

/**
 * Runs git, and yields its standard output as it arrives.
 *
 * @throws GitError after the output has ended, if git is not installed or has failed.
 */
export async function* outputOf(args: readonly string[], { signal }: Options): AsyncGenerator<Buffer, void, void> {
  const git = withSafeKill(spawn('git', [...args], { stdio: ['ignore', 'pipe', 'pipe'], env: environment() }))
  let errorText = ''
  git.stderr.setEncoding('utf8').on('data', (text: string) => {
    errorText = (errorText + text).slice(0, MAX_ERROR_CHARS)
  })
  const end = ended(git, signal)
  end.catch(() => undefined) // The error is thrown below, where `end` is awaited.
  try {
    for await (const chunk of git.stdout) yield chunk as Buffer
    const status = await end
    if (status !== 0)
      throw new GitError(
        redact(errorText.trim().replaceAll(/\s+/g, ' ')) || 'it is not installed, or was ended from outside',
      )
  } finally {
    git.kill()
    git.stdout.destroy()
  }
}

/** Runs git, and returns its whole standard output as a string. */
export async function textOf(args: readonly string[], options: Options): Promise<string> {
  const chunks: Buffer[] = []
  for await (const chunk of outputOf(args, options)) chunks.push(chunk)
  return Buffer.concat(chunks).toString()
}

/**
 * Finds leaks like `scanFiles`, but reads the contents from git's object database instead of the work tree. One git
 * process gets the ids of all objects, and answers in the same order. After its leaks, each object yields its outcome:
 *
 * - `unread`, if git lacks the object, or its answer is incomplete.
 * - The findings of the real content, if the object is recognized as a pointer of Git LFS.
 * - `scanned` otherwise.
 */
export async function* scanObjects(
  files: readonly GitFile[],
  { signal }: Options,
): AsyncGenerator<FileFinding, void, void> {
  const git = withSafeKill(
    spawn('git', ['--no-replace-objects', 'cat-file', '--batch'], {
      stdio: ['pipe', 'pipe', 'ignore'],
      env: environment(),
    }),
  )
  const end = ended(git, signal).catch(() => null) // An abort is reported by the checks of `signal` below.
  try {
    // If git ends early, the missing answer is detected below.
    git.stdin.on('error', () => undefined)
    git.stdin.end(files.map(({ object }) => (object === null ? '' : `${object}\n`)).join(''))
    const reader = byteReader(git.stdout)
    for (const { path, object, commit } of files) {
      signal.throwIfAborted()
      // A file without a commit comes from the index. In the history, names are scanned as part of the tree objects.
      if (commit === undefined) yield* leaksInName(path)
      if (object === null) continue
      const shown = redact(path)
      // Git answers with the line `<object> <type> <size>`, the content and a line feed, or with `<object> missing`.
      const [, type, size] = / (blob|tree|commit|tag) ([0-9]+)$/.exec((await reader.line()) ?? '') ?? []
      // A tag has its own message, so a leak in it is reported with the tag's object id.
      const origin = commit === undefined ? {} : { commit: type === 'tag' ? object : commit }
      if (size === undefined) {
        signal.throwIfAborted()
        yield { type: 'unread', path: shown, reason: 'failed', ...origin }
        continue
      }
      const place = type === 'blob' ? 'content' : type === 'tree' ? 'name' : 'message'
      const scanner = createByteScanner()
      let left = Number(size)
      let lfsHash: string | null = null
      // Git LFS stores a small pointer in place of a large file. The pointer has the hash of the real content. It is
      // only recognized as a whole, although the pipe may deliver it in pieces.
      const mayBePointer = left < MAX_POINTER_BYTES
      while (left > 0) {
        const chunk = await (mayBePointer ? reader.all(left) : reader.some(left))
        signal.throwIfAborted()
        if (chunk === null) break
        if (mayBePointer) lfsHash = pointedAt(chunk)
        for (const found of scanner.push(chunk)) yield { type: 'leak', path: shown, place, ...found, ...origin }
        left -= chunk.length
      }
      // The line feed after a complete object is read as an empty line.
      const isIncomplete = left > 0 || (await reader.line()) !== ''
      if (isIncomplete) yield { type: 'unread', path: shown, reason: 'failed', ...origin }
      else if (lfsHash !== null)
        for await (const finding of scanLfsFile(lfsHash, shown, signal)) yield { ...finding, ...origin }
      else yield { type: 'scanned', path: shown, bytes: Number(size), ...origin }
    }
  } finally {
    git.kill()
    git.stdout.destroy() // Unread output would prevent the process from closing.
    await end
  }
}

/** Scans a file in the local store of Git LFS. Reports `pointer` if the file was not fetched. */
async function* scanLfsFile(hash: string, path: string, signal: AbortSignal): AsyncGenerator<FileFinding, void, void> {
  const common = (await textOf(['rev-parse', '--git-common-dir'], { signal })).replace(/\n$/, '')
  const storage = (await textOf(['config', '--default', '', '--get', 'lfs.storage'], { signal })).replace(/\n$/, '')
  const lfsPath = resolve(common, storage || 'lfs', 'objects', hash.slice(0, 2), hash.slice(2, 4), hash)
  for await (const finding of scanFiles([lfsPath], { signal }))
    yield finding.type === 'unread' && finding.reason === 'absent'
      ? { ...finding, path, reason: 'pointer' }
      : { ...finding, path }
}

/**
 * Returns git's exit code, or `null` if git could not start or was killed. If the signal aborts, it kills git and
 * rejects.
 */
async function ended(git: ChildProcess, signal: AbortSignal): Promise<number | null> {
  const stop = (): void => void git.kill()
  signal.addEventListener('abort', stop, { once: true })
  try {
    const [code] = (await once(git, 'close')) as [number | null]
    signal.throwIfAborted()
    return code
  } catch (error) {
    signal.throwIfAborted()
    if (isError(error) && 'syscall' in error) return null // git is not installed
    throw error
  } finally {
    signal.removeEventListener('abort', stop)
  }
}
