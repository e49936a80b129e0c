// Searches all commits of a Git repository for join tokens and unlock keys.

import type { FileFinding } from './leak-finding.ts'
import { type GitFile, outputOf, scanObjects, textOf } from './leak-git.ts'

/** The number of objects in one batch. Each batch starts one git process. */
const BATCH = 4096
// Lists each commit, followed by its new objects as `<object> <path>`. Parents come first, so that each object is
// listed with the commit that introduced it.
const LIST = [
  '--no-replace-objects',
  'rev-list',
  '--objects',
  '--in-commit-order',
  '--topo-order',
  '--reverse',
  '--all',
]

async function* linesOf(chunks: AsyncIterable<Buffer>): AsyncGenerator<string, void, void> {
  let rest = ''
  const decoder = new TextDecoder()
  for await (const chunk of chunks) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split('\n')
    rest = lines.pop() ?? ''
    yield* lines
  }
}

/**
 * Finds leaks in all commits of the current Git repository: in file contents, file names and messages. Each finding
 * names the commit that introduced it.
 *
 * @throws GitError if git is not installed or fails.
 */
export async function* scanHistory(options: { readonly signal: AbortSignal }): AsyncGenerator<FileFinding, void, void> {
  // A shallow clone lacks the older commits. That is reported, so that its history does not count as free of leaks.
  const shallow = await textOf(['rev-parse', '--is-shallow-repository', '--git-path', 'shallow'], options)
  // The second line is the path of the file by which git marks a clone as shallow.
  const [isCut, mark = ''] = shallow.split('\n')
  if (isCut === 'true') yield { type: 'unread', path: mark, reason: 'history-cut' }
  // A file name recurs in the trees of later commits, and is reported only once.
  const named = new Set<string>()
  const scan = async function* (files: readonly GitFile[]): AsyncGenerator<FileFinding, void, void> {
    for await (const finding of scanObjects(files, options)) {
      if (finding.type === 'leak' && finding.place === 'name') {
        if (named.has(finding.fingerprint)) continue
        named.add(finding.fingerprint)
      }
      yield finding
    }
  }
  let commit = ''
  let batch: GitFile[] = []
  for await (const line of linesOf(outputOf(LIST, options))) {
    const space = line.indexOf(' ')
    const object = space < 0 ? line : line.slice(0, space)
    // A line without a path is a commit. The objects after it belong to that commit.
    if (space < 0) commit = object
    batch.push({ path: space < 0 ? '' : line.slice(space + 1), object, commit })
    if (batch.length < BATCH) continue
    yield* scan(batch)
    batch = []
  }
  yield* scan(batch)
}
