import { randomUUID } from 'node:crypto'
import { chmodSync, lstatSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { walkLiveDirectory } from '../../../../examples/sdk-demo/live-directory.ts'
import type { SeenFile } from '../../../ports/secret-mount.ts'

export const isRoot = process.geteuid?.() === 0

/** Removes a directory tree, even if the modes of its directories deny access to their owner. */
function removeTree(path: string): void {
  // The shell that wipes the files of a killed worker may be removing the same tree.
  walkLiveDirectory(() => {
    if (lstatSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return
    chmodSync(path, 0o700)
    for (const name of readdirSync(path)) removeTree(join(path, name))
  })
  rmSync(path, { recursive: true, force: true })
}

/** Returns an unused path on tmpfs, and a function that removes everything at that path. */
export function freshRootUntil(): { readonly path: string; readonly remove: () => void } {
  const path = `/dev/shm/leastwise-test-${randomUUID()}`
  return {
    path,
    remove: () => {
      removeTree(path)
    },
  }
}

/** Returns an unused path on tmpfs. Everything at that path is removed when the test ends. */
export function freshRoot(): string {
  const { path, remove } = freshRootUntil()
  onTestFinished(remove)
  return path
}

/** The files of a task, read without the mount. */
export function lookAt(root: string, taskId: string): ReadonlyMap<string, SeenFile> | null {
  const directory = join(root, taskId)
  if (lstatSync(directory, { throwIfNoEntry: false }) === undefined) return null
  return new Map(
    readdirSync(directory)
      .sort()
      .map((name) => [
        name,
        {
          bytes: new Uint8Array(readFileSync(join(directory, name))),
          mode: statSync(join(directory, name)).mode & 0o7777,
        },
      ]),
  )
}
