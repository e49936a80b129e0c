// Answers the questions about paths that the plans of a task ask.

import { realpathSync, statSync } from 'node:fs'

/** Whether a path is one of `directories`, or is inside one of them. */
export const isWithin = (path: string, directories: readonly string[]): boolean =>
  directories.some((directory) => path === directory || path.startsWith(`${directory}/`))

/** The task's `/proc` is a new mount, without the directories of the machine's processes. */
export const isOfProcess = (path: string): boolean => /^\/proc\/\d/.test(path)

export interface Location {
  readonly real: string
  readonly isDirectory: boolean
}

/** Returns the real path and the kind of a file. The mount program reports a path that does not exist. */
export function locate(path: string): Location {
  try {
    return { real: realpathSync(path), isDirectory: statSync(path).isDirectory() }
  } catch {
    return { real: path, isDirectory: true }
  }
}
