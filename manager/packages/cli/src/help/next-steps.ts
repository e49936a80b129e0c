import { escapeToOneLine } from '@leastwise/contract'

/** Quotes a path for a shell. */
const quoteForShell = (path: string): string =>
  /^[\w@%+=:,./-]+$/.test(path) ? path : `'${escapeToOneLine(path).replaceAll("'", String.raw`'\''`)}'`

/** Returns the hint that is printed after a cluster was founded. */
export const formatNewClusterHint = (data: string): string => `
The cluster is new. In another terminal:
  export LEASTWISE_DATA=${quoteForShell(data)}
  leastwise token create worker       let a machine join
  leastwise status
`

/** Returns the hint that is printed while a manager waits for its unlock key. */
export const formatLockedManagerHint = (data: string): string => `
The manager waits for its unlock key:
  leastwise unlock --data ${quoteForShell(data)} < FILE-WITH-THE-KEY
`

/** Returns the hint that is printed after a manager was restored from a backup. */
export const formatRestoredManagerHint = (data: string): string => `
Start it with the options that it had, and unlock it with the same key:
  leastwise manager --data ${quoteForShell(data)} --listen HOST:PORT
`
