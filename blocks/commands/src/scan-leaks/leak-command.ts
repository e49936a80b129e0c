// The command `leastwise-scan-leaks`, which searches files, piped input or a Git repository for join tokens and unlock
// keys.

import { createReadStream, readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { createByteScanner } from './leak-bytes.ts'
import { reasonOf, scanFiles } from './leak-files.ts'
import type { FileFinding } from './leak-finding.ts'
import { GitError, scanObjects } from './leak-git.ts'
import { scanHistory } from './leak-history.ts'
import { formatFinding, harmless } from './leak-report.ts'
import { listStaged } from './leak-staged.ts'

const NAME = 'leastwise-scan-leaks'
const PIPED = '-'
/** Matches the paths that a shell substitutes for `<(command)`. */
const DESCRIPTOR = /^\/dev\/(?:stdin|fd\/\d+)$/
const USAGE = [
  `usage: ${NAME} [--json] [--allow FILE] PATH...`,
  `       ${NAME} [--json] [--allow FILE] --staged [PATH...]`,
  `       ${NAME} [--json] [--allow FILE] --history`,
  '',
  'Finds join tokens, unlock keys and shares of them in files and directories and says where they are. It never prints them.',
  '',
  '  PATH          a file or directory, or - for what is piped in',
  '  --staged      look at what the next commit would hold (all of it, or what PATH names, which may be a pattern of git)',
  '  --history     look at all commits, and name the one that brought the leak in',
  '  --allow FILE  pass over examples; each line has the fingerprint of one, as --json prints it, and the reason',
  '  --json        print one JSON object a line',
  '  --help        print this',
  '',
  'Exit code: 0 none found, 1 found, 2 wrong usage, or none found and something could not be read.',
].join('\n')

/** The standard output and standard error of `leastwise-scan-leaks`. Each text includes its line end. */
export interface LeakCommandOutput {
  readonly out: (text: string) => void
  readonly err: (text: string) => void
}

interface Asked {
  readonly staged: boolean
  readonly history: boolean
  readonly json: boolean
  readonly help: boolean
  readonly allow: string | null
  readonly paths: readonly string[]
}

/**
 * The exit code of `leastwise-scan-leaks`. 0: no leak was found. 1: a leak was found. 2: the usage is wrong, or some
 * input could not be read.
 */
export type LeakExitCode = 0 | 1 | 2

/** An error in the arguments of the command. */
class UsageError extends Error {
  override readonly name = 'UsageError'
}

/**
 * Runs the command `leastwise-scan-leaks`, and returns its exit code.
 *
 * @param options - `signal` stops the search. The exit code is then 1 if a leak was found so far, and 2 otherwise.
 */
export async function runLeakCommand(
  args: readonly string[],
  output: LeakCommandOutput,
  options: { readonly signal: AbortSignal; readonly input?: AsyncIterable<Buffer> },
): Promise<LeakExitCode> {
  const complain = (text: string): void => {
    output.err(`${NAME}: ${text}\n`)
  }
  let leaks = 0
  let unread = 0
  try {
    const asked = readArguments(args)
    if (asked.help) {
      output.out(`${USAGE}\n`)
      return 0
    }
    const allowed = asked.allow === null ? null : allowedIn(asked.allow)
    for await (const finding of findingsOf(asked, options)) {
      if (finding.type === 'leak' && allowed?.has(finding.fingerprint) === true) continue
      if (finding.type === 'leak') leaks += 1
      if (finding.type === 'unread') unread += 1
      const line = formatFinding(finding, asked.json ? 'json' : 'text')
      if (line === null) continue
      if (asked.json || finding.type === 'leak') output.out(`${line}\n`)
      else complain(line)
    }
  } catch (error) {
    if (error instanceof UsageError) complain(error.message)
    else if (error instanceof GitError) complain(`git: ${harmless(error.message)}`)
    else if (!options.signal.aborted) throw error
    unread += 1
  }
  if (leaks > 0) complain(`${leaks} found; take them out, and rotate each that others may have seen`)
  return leaks > 0 ? 1 : unread > 0 ? 2 : 0
}

function readArguments(args: readonly string[]): Asked {
  const flag = { type: 'boolean', default: false } as const
  const { values, positionals: paths } = parse(args, {
    staged: flag,
    history: flag,
    json: flag,
    help: flag,
    allow: { type: 'string' },
  } as const)
  const { staged, history, allow = null, json, help } = values
  // The messages quote no argument, because an argument may be a token that was pasted into the wrong place.
  if (paths.length === 0 && !staged && !history && !help)
    throw new UsageError('name a file or directory, or --staged; see --help')
  if (history && (staged || paths.length > 0)) throw new UsageError('--history looks at everything; see --help')
  return { staged, history, allow, json, help, paths }
}

function parse<Options extends NonNullable<Parameters<typeof parseArgs>[0]>['options']>(
  args: readonly string[],
  options: Options,
) {
  try {
    return parseArgs({ args: [...args], options, allowPositionals: true })
  } catch {
    throw new UsageError('an option is unknown; see --help')
  }
}

const LINE = /^([0-9a-f]{32})\s+\S/

/**
 * Parses the file of `--allow`, which lists the leaks to ignore. Each line has a fingerprint and a reason. Lines that
 * begin with `#` are comments.
 *
 * @returns The fingerprints, or the number of the first invalid line.
 */
function readAllowed(text: string): ReadonlySet<string> | number {
  const allowed = new Set<string>()
  const lines = text.replace(/^\ufeff/, '').split('\n')
  for (const [index, line] of lines.entries()) {
    const trimmed = line.trim()
    if (trimmed === '' || trimmed.startsWith('#')) continue
    const [, fingerprint] = LINE.exec(trimmed) ?? []
    if (fingerprint === undefined) return index + 1
    allowed.add(fingerprint)
  }
  return allowed
}

function allowedIn(path: string): ReadonlySet<string> {
  let text: string
  try {
    text = readFileSync(path, 'utf8')
  } catch {
    throw new UsageError('the file of --allow cannot be read')
  }
  const allowed = readAllowed(text)
  if (typeof allowed !== 'number') return allowed
  throw new UsageError(
    `line ${allowed} of the file of --allow is not a fingerprint followed by a reason, in UTF-8; see --help`,
  )
}

/** Finds leaks in piped input, and yields them as the input arrives. */
async function* scanPiped(
  chunks: AsyncIterable<Buffer>,
  path: string,
  { signal }: { readonly signal: AbortSignal },
): AsyncGenerator<FileFinding, void, void> {
  const scanner = createByteScanner()
  let bytes = 0
  try {
    for await (const chunk of chunks) {
      signal.throwIfAborted()
      for (const found of scanner.push(chunk)) yield { type: 'leak', path, place: 'content', ...found }
      bytes += chunk.length
    }
    // Empty input is reported, because it may mean that the command before the pipe has failed.
    yield bytes === 0 ? { type: 'unread', path, reason: 'nothing-piped' } : { type: 'scanned', path, bytes }
  } catch (error) {
    signal.throwIfAborted()
    yield { type: 'unread', path, reason: reasonOf(error) }
  }
}

async function* findingsOf(
  { staged, history, paths }: Asked,
  { signal, input = process.stdin }: { readonly signal: AbortSignal; readonly input?: AsyncIterable<Buffer> },
): AsyncGenerator<FileFinding, void, void> {
  if (history) return yield* scanHistory({ signal })
  if (staged) return yield* scanObjects(await listStaged(paths, { signal }), { signal })
  for (const path of paths) {
    if (path === PIPED) yield* scanPiped(input, PIPED, { signal })
    else if (DESCRIPTOR.test(path)) yield* scanPiped(createReadStream(path), path, { signal })
    else yield* scanFiles([path], { signal })
  }
}
