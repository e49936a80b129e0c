// Finds the places in which nobody means to keep a state: a path that a shell should have expanded, or a folder that the
// next build or deployment replaces. Nothing else would show that mistake, because the next start finds an empty
// directory, and takes it for a first start. No directory is created there. One that exists counts as intended.

import { existsSync, realpathSync, statfsSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { sep } from 'node:path'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { futureRealPath, nearestExisting } from './future-path.ts'

/**
 * The outputs of Next.js and Nitro, an installed package, and a release of Capistrano, which is named by its time.
 * Tools keep their temporary files in folders such as `node_modules/.cache`, so those do not count.
 */
const REPLACED_FOLDER = /\/(\.next|\.output|node_modules(?=\/[^.])|releases\/\d{14})\//
/** The type that statfs(2) reports for overlayfs, which holds the layers of a container. */
const OVERLAY_TYPE = 0x794c7630

const warnedDirectories = new Set<string>()

function warnOnce(directory: string, problem: string): void {
  if (warnedDirectories.has(directory)) return
  warnedDirectories.add(directory)
  emitWarning(`${directory} ${problem}`, { code: 'LEASTWISE_NOT_PERSISTENT' })
}

/** The search for a reason may fail, as under `node --permission`. That must not stop a start. */
function attempt<Result>(search: () => Result): Result | null {
  try {
    return search()
  } catch {
    return null
  }
}

/**
 * Returns the replaced folder in which a directory lies or would be created, or null. The real path counts, because a
 * release usually links to a folder that stays.
 */
function findReplacedFolder(directory: string): string | null {
  const real = futureRealPath(directory)
  const found = REPLACED_FOLDER.exec(`${real.replaceAll(sep, '/')}/`)
  if (found === null) return null
  const [match, folder = ''] = found
  const folderPath = nearestExisting(real.slice(0, found.index + match.length))
  // A volume that is mounted below the folder stays.
  return statSync(nearestExisting(real)).dev === statSync(folderPath).dev ? folder : null
}

export function warnOfReplacedFolder(directory: string): void {
  attempt(() => {
    const folder = findReplacedFolder(directory)
    if (folder === null) return
    warnOnce(
      realpathSync(directory),
      `lies in ${folder}, so the next build or deployment loses the keys and the state there; give directory an absolute path outside the application`,
    )
  })
}

/** The forms in which a path arrives from a file of settings that no shell has read, each with its cause. */
const TYPING_MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^~(?:[/\\]|$)/, 'begins with ~, which only a shell expands'],
  [/^\$/, 'begins with $, and only a shell expands a variable'],
  [/^["'`\u2018\u2019\u201c\u201d]/, 'begins with a quote'],
  [/\p{Cc}/u, 'has a control character, such as a line end'],
  [/^\s/, 'begins with white space'],
  [/\s$/, 'ends in white space'],
]

/** Says what shows that no shell has read this path. Returns undefined for an ordinary path. */
export function findTypingMistake(path: string): string | undefined {
  const [, mistake] = TYPING_MISTAKES.find(([pattern]) => pattern.test(path)) ?? []
  return mistake
}

/**
 * Says why a missing directory must not be created for a state. Returns null if it exists, or may be created.
 *
 * @param directory - The path as the application has given it.
 * @param mayBeLost - Whether the state may end with a build. That is true for a node's identity, which can join again.
 */
export function describeUnfitPlace(directory: string, mayBeLost = false): string | null {
  if (attempt(() => existsSync(directory)) === true) return null
  const start = `the directory ${JSON.stringify(directory)} is not created, because`
  const otherwise = 'or create the directory yourself'
  const mistake = findTypingMistake(directory)
  if (mistake !== undefined) return `${start} its path ${mistake}; correct the path, ${otherwise}`
  const folder = mayBeLost ? null : attempt(() => findReplacedFolder(directory))
  if (folder === null) return null
  return `${start} it lies in ${folder}, which the next build or deployment replaces; give an absolute path outside the application, ${otherwise}`
}

/** Call it only for a new cluster. Tests run in containers too, and a worker may mean to end with its container. */
export function warnOfContainerLayer(directory: string): void {
  attempt(() => {
    // A bundler, also our own, would replace `process.env.NODE_ENV` by its value at the build.
    const { NODE_ENV } = process.env
    if (NODE_ENV !== 'production' || statfsSync(directory).type !== OVERLAY_TYPE) return
    const real = realpathSync(directory)
    if (real.startsWith(realpathSync(tmpdir()) + sep)) return
    warnOnce(real, 'is on no volume, so the next container creates another cluster; mount a volume there')
  })
}
