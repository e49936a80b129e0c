// Answers the questions about paths that the plans of a task ask.

import { realpathSync, statSync } from 'node:fs'

/** Whether a path is one of `directories`, or is inside one of them. */
export const isWithin = (path: string, directories: readonly string[]): boolean =>
  directories.some((directory) => path === directory || path.startsWith(`${directory}/`))

/** Returns the real path and the kind of a file. The mount program reports a path that does not exist. */
export function locate(path: string): { readonly real: string; readonly isDirectory: boolean } {
  try {
    return { real: realpathSync(path), isDirectory: statSync(path).isDirectory() }
  } catch {
    return { real: path, isDirectory: true }
  }
}
