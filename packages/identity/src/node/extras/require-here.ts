// Finds files relative to this package, such as the program of a worker thread or an optional addon.

import { createRequire } from 'node:module'
import { runInNewContext } from 'node:vm'
import { FILE_OF_CALLER } from '../../helpers/file-of-caller.ts'

/**
 * Returns a `require` that resolves from this package. It does without `import.meta`, which is a syntax error once Jest
 * has converted the package to CommonJS.
 */
export function requireHere(): NodeJS.Require {
  // The function reads the name of this file from a stack trace. Its own context keeps the application's settings out.
  const fileOfCaller = runInNewContext(FILE_OF_CALLER) as () => string
  return createRequire(fileOfCaller())
}
