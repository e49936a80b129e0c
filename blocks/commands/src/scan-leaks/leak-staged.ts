// Lists the files of the next Git commit, so that a hook can search them for leaked tokens and keys.

import { GitError, type GitFile, textOf } from './leak-git.ts'

const SUBMODULE_MODE = '160000'
// Git prints `:<old mode> <new mode> <old object> <new object> <status>` and then the path. A zero byte ends each.
const STAGED = /^:[0-7]{6} ([0-7]{6}) [0-9a-f]+ ([0-9a-f]+) [A-Z][0-9]*$/
const LIST_STAGED = [
  // The user's git configuration must not hide a file from the list.
  ...['-c', 'diff.relative=false', '-c', 'diff.ignoreSubmodules=none'],
  ...[
    'diff',
    '--cached',
    '--raw',
    '-z',
    '--no-abbrev',
    '--no-renames',
    '--no-ext-diff',
    '--no-color',
    '--diff-filter=d',
  ],
]

/**
 * Lists the files that are staged in git, except deleted files.
 *
 * @param paths - Pathspecs of git, which may be patterns. An empty list selects all files.
 * @throws GitError if git is not installed or fails, or if a path matches no file that git knows.
 */
export async function listStaged(
  paths: readonly string[],
  options: { readonly signal: AbortSignal },
): Promise<readonly GitFile[]> {
  if ((await textOf(['rev-parse', '--is-inside-work-tree'], options)).trim() !== 'true')
    throw new GitError('this repository has no work tree here')
  if (paths.length > 0) await checkPaths(paths, options)
  const fields = (await textOf([...LIST_STAGED, '--', ...paths], options)).split('\0')
  const staged: GitFile[] = []
  for (let at = 0; at + 1 < fields.length; at += 2) {
    const [, mode, object] = STAGED.exec(fields[at] ?? '') ?? []
    const path = fields[at + 1]
    if (mode === undefined || object === undefined || path === undefined)
      throw new GitError('its list of staged files has an unknown format')
    staged.push({ path, object: mode === SUBMODULE_MODE ? null : object })
  }
  return staged
}

/**
 * Throws for a path that git does not know, so that a mistyped path is not reported as free of leaks. Files that were
 * deleted since the last commit count as known.
 */
async function checkPaths(paths: readonly string[], options: { readonly signal: AbortSignal }): Promise<void> {
  // Before the first commit there is no `HEAD`, and this command fails.
  const last = await textOf(['rev-parse', '--quiet', '--verify', 'HEAD'], options).catch((error: unknown) => {
    if (error instanceof GitError) return ''
    throw error
  })
  const known = ['ls-files', '--error-unmatch', ...(last === '' ? [] : ['--with-tree=HEAD']), '--', ...paths]
  // The output is not needed. With `--error-unmatch`, git fails for an unknown path.
  await textOf(known, options)
}
