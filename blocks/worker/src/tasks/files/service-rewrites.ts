// Writes the files of a service in place, if they cannot be replaced. Neither a full tmpfs, which any local user can
// cause, nor the stop of its task may keep an eviction from a service.
//
// A reader can see a mix of the old and the new content. Only the evictions have a checksum, so the two files in PEM are
// written in place only on a full tmpfs. If a file does not fit even in place, it is incomplete, and `openService`
// refuses each peer.

import { isBytes, SERVICE_EVICTIONS_FILE } from '@leastwise/base'
import { rewriteFile } from '@leastwise/secrets/node/tmpfs/rewrite-file.ts'
import type { TaskValues } from './task-changes.ts'

/**
 * Writes the named files into each directory, and never rejects. Returns the values that it has written, or none if a
 * write has failed. A program must not be told to reload an incomplete file.
 */
export async function rewriteServiceFiles(
  values: TaskValues,
  names: readonly string[],
  directories: readonly string[],
): Promise<TaskValues> {
  const writtenValues = new Map<string, Uint8Array>()
  // A task without a service may have a secret with this name, which is no array of bytes.
  const hasService = isBytes(values.get(SERVICE_EVICTIONS_FILE))
  if (!hasService) return writtenValues

  let hasFailed = false
  for (const name of names) {
    const value = values.get(name)
    const content = typeof value === 'string' ? new TextEncoder().encode(value) : value
    if (!isBytes(content)) continue
    const results = await Promise.allSettled(directories.map(async (path) => await rewriteFile(path, name, content)))
    hasFailed ||= results.some(({ status }) => status === 'rejected')
    writtenValues.set(name, content)
  }
  return hasFailed ? new Map() : writtenValues
}
