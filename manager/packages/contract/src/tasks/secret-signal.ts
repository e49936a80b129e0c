import { constants } from 'node:os'
import { ClusterError } from '../errors.ts'

/** The signals that no program can catch. */
const UNCATCHABLE_SIGNALS: ReadonlySet<string> = new Set(['SIGKILL', 'SIGSTOP'])

/**
 * Parses the name of a signal, with or without the prefix `SIG`.
 *
 * @throws ClusterError `TASK_INVALID` for an unknown signal, and for a signal that no program can catch.
 */
export function parseSignal(text: string): NodeJS.Signals {
  const name = text.startsWith('SIG') ? text : `SIG${text}`
  if (Object.hasOwn(constants.signals, name) && !UNCATCHABLE_SIGNALS.has(name)) return name as NodeJS.Signals
  throw new ClusterError(
    'TASK_INVALID',
    'a program cannot handle the signal that was given for new secrets; use HUP, USR1 or another one that the program knows',
  )
}
