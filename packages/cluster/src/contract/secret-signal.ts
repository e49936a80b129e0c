import { constants } from 'node:os'
import { ClusterError } from '../errors.ts'

/** No program can handle these. */
const DEAF: ReadonlySet<string> = new Set(['SIGKILL', 'SIGSTOP'])

/**
 * Reads the name of a signal, with `SIG` in front or not.
 *
 * @throws ClusterError `TASK_INVALID` for what is none, and for one that no program can handle.
 */
export function parseSignal(text: string): NodeJS.Signals {
  const name = text.startsWith('SIG') ? text : `SIG${text}`
  if (Object.hasOwn(constants.signals, name) && !DEAF.has(name)) return name as NodeJS.Signals
  throw new ClusterError(
    'TASK_INVALID',
    'a program cannot handle the signal that was given for new secrets; use HUP, USR1 or another one that the program knows',
  )
}
