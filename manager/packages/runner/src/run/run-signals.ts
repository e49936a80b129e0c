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

/** Pairs of a signal, and the signal with which the parent of this process passes it on. */
export type SignalStandIns = readonly (readonly [NodeJS.Signals, NodeJS.Signals])[]

/** A stand-in that follows its signal within this time has the same cause: a terminal has signalled both processes. */
const ECHO_WINDOW_MS = 2000

/**
 * Handles the signals that the program must get. The handlers are never removed, so that no signal ends this process
 * before it has wiped the files.
 *
 * @param handle - `isPassedOn` means that only the parent has got the signal.
 */
export function onForwardedSignals(
  standIns: SignalStandIns,
  handle: (name: NodeJS.Signals, isPassedOn: boolean) => void,
): void {
  const receivedAt = new Map<NodeJS.Signals, number>()
  for (const name of [...STOP_SIGNALS, ...OTHER_SIGNALS, ...(hasTerminal() ? [] : JOB_CONTROL_SIGNALS)])
    process.on(name, () => {
      receivedAt.set(name, performance.now())
      handle(name, false)
    })
  // Two signals that arrive together have no fixed order, so the stand-in waits for the end of the turn.
  for (const [name, standIn] of standIns)
    process.on(standIn, () =>
      setImmediate(() => {
        if (performance.now() - (receivedAt.get(name) ?? -Infinity) > ECHO_WINDOW_MS) handle(name, true)
      }),
    )
}

/**
 * Returns the exit code for a signal. After Ctrl-C, it also makes this process end by SIGINT. Bash continues a script
 * whose command has only exited with 130.
 */
export function prepareExitBy(signal: NodeJS.Signals): number {
  if (signal === 'SIGINT' && hasTerminal())
    process.once('exit', () => process.removeAllListeners(signal).kill(process.pid, signal))
  return 128 + constants.signals[signal]
}
