import { onOneLine } from '../../system/print.ts'

/** A path as a shell takes it. */
const word = (path: string): string =>
  /^[\w@%+=:,./-]+$/.test(path) ? path : `'${onOneLine(path).replaceAll("'", String.raw`'\''`)}'`

/** What to do once a cluster is there. */
export const afterFounding = (data: string): string => `
The cluster is new. In another terminal:
  export LEASTWISE_DATA=${word(data)}
  leastwise token create worker       let a machine join
  leastwise status
`

/** What to do about a manager that waits for its unlock key. */
export const whileLocked = (data: string): string => `
The manager waits for its unlock key:
  leastwise unlock --data ${word(data)} < FILE-WITH-THE-KEY
`

/** What to do with a manager that came out of a backup. */
export const afterRestoring = (data: string): string => `
Start it with the options that it had, and unlock it with the same key:
  leastwise manager --data ${word(data)} --listen HOST:PORT
Nodes that were removed after the backup are members again: remove them anew.`
