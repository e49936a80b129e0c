// Chooses the signal with which one process is asked to stop. A process gets the `stopSignal` of its program only if it
// handles it. Otherwise SIGQUIT would dump the process's memory with its secrets, and SIGWINCH would do nothing.

import type { TaskProcess } from './process-tree.ts'
import { catchesOnlyForTraps, takesSignal } from './reload-signal.ts'
import { trapOf } from './shell-script.ts'

/** A shell also catches signals without a trap. After such a SIGINT, bash would go on with its next command. */
function hasTrap(shell: TaskProcess, signal: NodeJS.Signals): boolean {
  if (trapOf(shell, signal) !== null) return true
  // The trap may be in another file. For SIGINT, a handler does not prove that in any shell.
  return signal !== 'SIGINT' && catchesOnlyForTraps(shell)
}

/** Returns `stopSignal` if the process handles it, and otherwise SIGTERM. */
export function chooseStopSignal(process: TaskProcess, stopSignal: NodeJS.Signals = 'SIGTERM'): NodeJS.Signals {
  if (stopSignal === 'SIGTERM' || !takesSignal(process, stopSignal)) return 'SIGTERM'
  if (process.kind === 'program') return stopSignal
  // A package manager handles a signal only to pass it on.
  return process.kind === 'shell' && hasTrap(process, stopSignal) ? stopSignal : 'SIGTERM'
}
