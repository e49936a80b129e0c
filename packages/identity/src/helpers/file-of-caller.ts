/**
 * The source of a function that returns its caller's file name. It runs in a separate V8 context, so it neither uses
 * nor changes the application's settings for stack traces.
 */
export const FILE_OF_CALLER = `() => {
  Error.prepareStackTrace = (_error, calls) => calls[1].getFileName()
  return new Error().stack
}`
