import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { isError } from '@leastwise/base'
import { redact } from '../leaks/leak-redaction.ts'
import { byteReader } from './leak-byte-reader.ts'
import { createByteScanner } from './leak-bytes.ts'
import { scanFiles } from './leak-files.ts'
import { type FileFinding, leaksInName } from './leak-finding.ts'
import { pointedAt } from './leak-pointer.ts'

const MAX_WORDS = 2000
/**
 * Git's messages are only shown, never parsed. They are in English, so that users can search for them. Missing content
 * is not fetched.
 */
const environment = (): NodeJS.ProcessEnv => ({ ...process.env, LC_ALL: 'C', GIT_NO_LAZY_FETCH: '1' })

/** Git did not do what it was asked; the message is what it said. */
export class GitError extends Error {
  override readonly name = 'GitError'
}

/** Content that git has under a name. */
export interface GitFile {
  /** From the top of the work tree. */
  readonly path: string
  /** Git's name for the content; `null` for a submodule, whose content belongs to another repository. */
  readonly object: string | null
  /** Where the content came in. */
  readonly commit?: string
}

interface Options {
  readonly signal: AbortSignal
}

/**
 * The output of git, while it comes.
 *
 * @throws GitError when git is not there or fails, at the end.
 */
export async function* outputOf(args: readonly string[], { signal }: Options): AsyncGenerator<Buffer, void, void> {
  const git = spawn('git', [...args], { stdio: ['ignore', 'pipe', 'pipe'], env: environment() })
  let words = ''
  git.stderr.setEncoding('utf8').on('data', (text: string) => {
    words = (words + text).slice(0, MAX_WORDS)
  })
  const end = ended(git, signal)
  end.catch(() => undefined) // told below, where it is waited for
  try {
    for await (const chunk of git.stdout) yield chunk as Buffer
    const status = await end
    if (status !== 0)
      throw new GitError(
        redact(words.trim().replaceAll(/\s+/g, ' ')) || 'it is not installed, or was ended from outside',
      )
  } finally {
    git.kill()
    git.stdout.destroy()
  }
}

/** All of it. */
export async function textOf(args: readonly string[], options: Options): Promise<string> {
  const chunks: Buffer[] = []
  for await (const chunk of outputOf(args, options)) chunks.push(chunk)
  return Buffer.concat(chunks).toString()
}

/** Like `scanFiles`, for what git keeps, whatever lies in the work tree by now. */
export async function* scanObjects(
  files: readonly GitFile[],
  { signal }: Options,
): AsyncGenerator<FileFinding, void, void> {
  const git = spawn('git', ['--no-replace-objects', 'cat-file', '--batch'], {
    stdio: ['pipe', 'pipe', 'ignore'],
    env: environment(),
  })
  const end = ended(git, signal).catch(() => null) // told below, where it is waited for
  try {
    // A git that ended early is noticed where its answer is missing.
    git.stdin.on('error', () => undefined)
    git.stdin.end(files.map(({ object }) => (object === null ? '' : `${object}\n`)).join(''))
    const reader = byteReader(git.stdout)
    for (const { path, object, commit } of files) {
      signal.throwIfAborted()
      // Names of the past are found in the trees that hold them.
      if (commit === undefined) yield* leaksInName(path)
      if (object === null) continue
      const shown = redact(path)
      // `<object> <type> <size>`, the content, a line feed; or `<object> missing`.
      const [, type, size] = / (blob|tree|commit|tag) ([0-9]+)$/.exec((await reader.line()) ?? '') ?? []
      // A tag has a message of its own, which git shows under its own name.
      const of = commit === undefined ? {} : { commit: type === 'tag' ? object : commit }
      if (size === undefined) {
        signal.throwIfAborted()
        yield { type: 'unread', path: shown, reason: 'failed', ...of }
        continue
      }
      const place = type === 'blob' ? 'content' : type === 'tree' ? 'name' : 'message'
      const scanner = createByteScanner()
      let left = Number(size)
      let pointer: string | null = null
      while (left > 0) {
        const chunk = await reader.some(left)
        signal.throwIfAborted()
        if (chunk === null) break
        if (chunk.length === Number(size)) pointer = pointedAt(chunk)
        for (const found of scanner.push(chunk)) yield { type: 'leak', path: shown, place, ...found, ...of }
        left -= chunk.length
      }
      if (left > 0 || (await reader.line()) !== '') yield { type: 'unread', path: shown, reason: 'failed', ...of }
      else if (pointer !== null)
        for await (const finding of scanKept(pointer, shown, signal)) yield { ...finding, ...of }
      else yield { type: 'scanned', path: shown, bytes: Number(size), ...of }
    }
  } finally {
    git.kill()
    git.stdout.destroy() // unread output would keep it from closing
    await end
  }
}

/** What Git LFS keeps beside git, as long as it is here. */
async function* scanKept(name: string, path: string, signal: AbortSignal): AsyncGenerator<FileFinding, void, void> {
  const common = (await textOf(['rev-parse', '--git-common-dir'], { signal })).replace(/\n$/, '')
  const kept = `${common}/lfs/objects/${name.slice(0, 2)}/${name.slice(2, 4)}/${name}`
  for await (const finding of scanFiles([kept], { signal }))
    yield finding.type === 'unread' && finding.reason === 'absent'
      ? { ...finding, path, reason: 'pointer' }
      : { ...finding, path }
}

/** The exit code; `null` when it could not start or was killed. Rejects when the wait is given up, and ends the process then. */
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
