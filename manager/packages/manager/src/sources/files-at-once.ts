import { readlink, stat } from 'node:fs/promises'
import { isAbsolute, join, normalize, parse, relative, resolve, sep } from 'node:path'
import { errorCodeOf } from '@leastwise/contract'
import { describeReadError } from '@leastwise/contract/read-file'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { Secret } from '@leastwise/secrets/secret.ts'
import { wipeAllSecrets } from './grouped-source.ts'
import { sourceFailedError } from './source-failed.ts'

/** The maximum length of a file name. */
const MAX_FILE_NAME_BYTES = 255
/** Linux follows at most this many links in one path. */
const MAX_SYMLINKS_FOLLOWED = 40
/** The maximum number of files that are open at the same time. */
const MAX_OPEN_FILES = 32
/**
 * The maximum number of attempts to read the files consistently. After that, the last content of a file that keeps
 * changing is used, so that this file does not delay the other files.
 */
const CONSISTENT_READ_ATTEMPTS = 4
const MAX_TOTAL_READ_ATTEMPTS = 32

/** The link target of each visited path; null for a path that is not a link. */
type LinkTargets = Map<string, Promise<string | null>>

const readLinkOrNull = async (path: string): Promise<string | null> => await readlink(path).catch(() => null)

/**
 * Resolves all symbolic links in a path. `links` caches each link's target, so all paths that share this cache see the
 * same target.
 */
async function followLinks(path: string, links: LinkTargets): Promise<string> {
  let at = parse(path).root
  const rest = path.slice(at.length).split(sep).reverse()
  for (let name = rest.pop(), count = 0; name !== undefined; name = rest.pop()) {
    const next = join(at, name)
    const reading = links.get(next) ?? readLinkOrNull(next)
    links.set(next, reading)
    const target = count < MAX_SYMLINKS_FOLLOWED ? await reading : null
    if (target === null) {
      at = next
      continue
    }
    count += 1
    if (isAbsolute(target)) at = parse(target).root
    rest.push(...target.split(sep).reverse())
  }
  return at
}

async function hasAnyLinkChanged(links: LinkTargets): Promise<boolean> {
  for (const [path, target] of links) if ((await target) !== (await readLinkOrNull(path))) return true
  return false
}

/** Returns a string that changes with each write to the file. */
const readFileVersionStamp = async (file: string): Promise<string> =>
  await stat(file, { bigint: true }).then(
    ({ ino, size, ctimeNs }) => `${ino} ${size} ${ctimeNs}`,
    () => '',
  )

const isPathInsideDirectory = (path: string): boolean =>
  path !== '' &&
  !/[\0\p{Surrogate}]/u.test(path) &&
  path.split('/').every((name) => Buffer.byteLength(name) <= MAX_FILE_NAME_BYTES) &&
  // This check also excludes the internal directories of Kubernetes volumes, such as `..data`.
  !normalize(path).startsWith('..') &&
  !isAbsolute(path)

async function mapInBatches<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<readonly Result[]> {
  const results: Result[] = []
  for (let at = 0; at < items.length; at += MAX_OPEN_FILES)
    results.push(...(await Promise.all(items.slice(at, at + MAX_OPEN_FILES).map(work))))
  return results
}

/**
 * Returns the canonical location of a file: the same string for all paths that lead to the file. The location stays the
 * same when Kubernetes updates a volume by replacing its `..data` link.
 */
export async function locateFile(directory: string, path: string): Promise<string> {
  const file = await followLinks(join(resolve(directory), path), new Map())
  const names = file.split(sep).filter((name) => name !== '' && !name.startsWith('..'))
  const location = `file:///${names.join('/')}`
  // File systems of macOS ignore case and Unicode normalization.
  return process.platform === 'darwin' ? location.normalize().toLowerCase() : location
}

/**
 * Reads a consistent snapshot of several files in a directory. The files are read again if a file has changed during
 * the read, or if a symbolic link was replaced and its old target removed.
 */
export async function readFilesConsistently(
  directory: string,
  paths: readonly string[],
  { maxBytes, signal }: { readonly maxBytes: number; readonly signal: AbortSignal },
): Promise<readonly (Error | Secret)[]> {
  const base = resolve(directory)
  const found = await stat(base).catch(() => null)
  const isTar = found?.isFile() === true
  const missing = (): Error =>
    new SecretsError(
      'SECRET_UNKNOWN',
      found === null
        ? 'the directory of the source is missing or may not be entered; create or mount it'
        : 'the directory of the source has no such file; check the path',
    )

  const readOne = async (path: string, links: LinkTargets) => {
    if (!isPathInsideDirectory(path)) return { file: base, stamp: null, result: missing() }
    const file = await followLinks(join(base, path), links)
    const stamp = await readFileVersionStamp(file)
    const { root } = parse(file)
    // A manager without such a source never loads this package.
    const { directorySource: filesIn } = await import('@leastwise/trust/node')
    try {
      const bytes = await filesIn(isTar ? base : root).fetch(isTar ? path : relative(root, file), maxBytes)
      if (bytes === null) return { file, stamp, result: missing() }
      if (bytes.length <= maxBytes) return { file, stamp, result: new Secret(bytes) }
      bytes.fill(0)
      const message = `the file of the source has over ${maxBytes} bytes; keep a key as the secret, and the data elsewhere`
      return { file, stamp, result: new SecretsError('SECRET_VALUE_SIZE', message) }
    } catch (cause) {
      const reason = errorCodeOf(cause) === null ? 'is not a regular file' : describeReadError(cause)
      return {
        file,
        stamp,
        result: sourceFailedError(`the file of the source ${reason}; check its type and mode`, cause),
      }
    }
  }

  for (let attempt = 1; attempt <= MAX_TOTAL_READ_ATTEMPTS; attempt += 1) {
    signal.throwIfAborted()
    const links: LinkTargets = new Map()
    const files = await mapInBatches(paths, async (path) => await readOne(path, links))
    const results = files.map(({ result }) => result)
    const isRewritten = async (): Promise<boolean> =>
      (
        await mapInBatches(
          files,
          async ({ file, stamp }) => stamp !== null && stamp !== (await readFileVersionStamp(file)),
        )
      ).includes(true)
    const isTorn =
      (results.some((result) => result instanceof Error) && (await hasAnyLinkChanged(links))) ||
      (attempt <= CONSISTENT_READ_ATTEMPTS && (await isRewritten()))
    if (!isTorn) return results
    wipeAllSecrets(results)
  }
  throw sourceFailedError('the directory of the source changes faster than it can be read; change it less often')
}
