// Answers questions about a path whose last directories may not exist yet.

import { existsSync, realpathSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'

export function nearestExisting(path: string): string {
  const parent = dirname(path)
  return existsSync(path) || parent === path ? path : nearestExisting(parent)
}

/** Returns the real path that a directory has, or will have when it is created. */
export function futureRealPath(directory: string): string {
  const path = resolve(directory)
  const existing = nearestExisting(path)
  return join(realpathSync(existing), relative(existing, path))
}
