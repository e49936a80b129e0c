import { isError } from '@leastwise/base'
import { asError } from '@leastwise/contract'
import type { Secret } from '@leastwise/secrets/secret.ts'
import type { ReadingSource } from './secret-source.ts'
import { sourceFailedError } from './source-failed.ts'

/** Wipes every secret value in a list of read results. Errors in the list are skipped. */
export function wipeAllSecrets(results: Iterable<Error | Secret>): void {
  for (const result of results) if (!isError(result)) result[Symbol.dispose]()
}

/**
 * Creates a secret source that reads the paths of one group together. An application may copy the source and replace
 * `read`, as in `{ ...source, read }`. The copied source then reads each path with the new `read`.
 */
export function createGroupedSource(
  groupOf: (path: string) => string,
  readGroup: (paths: readonly string[], signal: AbortSignal) => Promise<readonly (Error | Secret)[]>,
): ReadingSource {
  const readAll = async (paths: readonly string[], signal: AbortSignal): Promise<readonly (Error | Secret)[]> => {
    signal.throwIfAborted()
    const results = await readGroup(paths, signal)
    if (signal.aborted) wipeAllSecrets(results)
    signal.throwIfAborted()
    return results
  }
  const read: ReadingSource['read'] = async (path, { signal }) => {
    const [result = sourceFailedError('the source gave no result')] = await readAll([path], signal)
    if (isError(result)) throw result
    return result
  }
  const isCopy = (source: ReadingSource | undefined): source is ReadingSource =>
    source !== undefined && source.read !== read
  return {
    read,
    groupOf(this: ReadingSource | undefined, path) {
      return isCopy(this) ? path : groupOf(path)
    },
    async readGroup(this: ReadingSource | undefined, paths, options) {
      if (!isCopy(this)) return await readAll(paths, options.signal)
      return await Promise.all(paths.map(async (path) => await this.read(path, options).catch(asError)))
    },
  }
}
