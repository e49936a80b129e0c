import { closeSync, constants as fileConstants, openSync } from 'node:fs'
import { constants } from 'node:os'

/** These signals end this process while no program runs. */
export const STOP_SIGNALS: readonly NodeJS.Signals[] = ['SIGABRT', 'SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGTERM']
const OTHER_SIGNALS: readonly NodeJS.Signals[] = ['SIGALRM', 'SIGPWR', 'SIGUSR1', 'SIGUSR2', 'SIGWINCH']
/** In a terminal, these must suspend this process. Elsewhere they are commands for servers such as Gunicorn. */
const JOB_CONTROL_SIGNALS: readonly NodeJS.Signals[] = ['SIGTSTP', 'SIGTTIN', 'SIGTTOU']

function hasTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', fileConstants.O_RDONLY | fileConstants.O_NONBLOCK))
    return true
  } catch {
    return false
  }
}

export const listForwardedSignals = (): readonly NodeJS.Signals[] => [
  ...STOP_SIGNALS,
  ...OTHER_SIGNALS,
  ...(hasTerminal() ? [] : JOB_CONTROL_SIGNALS),
]

/**
 * Returns the exit code for a signal. After Ctrl-C, it also makes this process end by SIGINT. Bash continues a script
 * whose command has only exited with 130.
 */
export function prepareExitBy(signal: NodeJS.Signals): number {
  if (signal === 'SIGINT' && hasTerminal())
    process.once('exit', () => process.removeAllListeners(signal).kill(process.pid, signal))
  return 128 + constants.signals[signal]
}
