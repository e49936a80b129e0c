import { createRequire } from 'node:module'
import { runInNewContext } from 'node:vm'

/** Runs in a context of its own, so that the host's settings for stack traces neither matter nor change. */
const FILE_OF_CALLER = `() => {
  Error.prepareStackTrace = (_error, calls) => calls[1].getFileName()
  return new Error().stack
}`

/**
 * Returns a `require` that resolves from this package. It does without `import.meta`, which is a syntax error once Jest
 * has converted the package to CommonJS.
 */
export function requireHere(): NodeJS.Require {
  const fileOfCaller = runInNewContext(FILE_OF_CALLER) as () => string
  return createRequire(fileOfCaller())
}
