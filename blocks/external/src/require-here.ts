// Finds files relative to this package, such as the program of a worker thread or an optional addon.

import { createRequire } from 'node:module'
import { runInNewContext } from 'node:vm'

/**
 * The source of a function that returns its caller's file name. It runs in a separate V8 context, so it neither uses
 * nor changes the application's settings for stack traces.
 */
const FILE_OF_CALLER = `() => {
  Error.prepareStackTrace = (_error, calls) => calls[1].getFileName()
  return new Error().stack
}`

/**
 * Returns a `require` that resolves from this package. It does without `import.meta`, which is a syntax error once Jest
 * has converted the package to CommonJS.
 */
export function requireHere(): NodeJS.Require {
  // The function reads the name of this file from a stack trace. Its own context keeps the application's settings out.
  const fileOfCaller = runInNewContext(FILE_OF_CALLER) as () => string
  return createRequire(fileOfCaller())
}
