// An isolated program may run below wrapper processes. This file makes an application's signal reach the program
// itself.

import type { IsolationLevel } from '../isolation/isolation-capabilities.ts'
import { flatten, programsOf } from '../processes/process-tree.ts'
import type { RunningTask } from '../processes/start-task.ts'
import { sendSignal, systemProcesses } from '../processes/task-processes.ts'

/**
 * Returns a function that signals a program of `task.start`, and makes `child.kill` call it. In a namespace, `child` is
 * `unshare`. It ignores SIGTERM, and a signal such as SIGHUP would kill it together with the program.
 */
export function routeSignals({ child, pid, signal }: RunningTask, level: IsolationLevel): RunningTask['signal'] {
  if (level !== 'namespace') return signal
  const isRunning = (): boolean => (child.exitCode ?? child.signalCode) === null
  const send = (name: NodeJS.Signals): void => {
    // The signals that stop a task take the usual way. All others go directly to the programs in the namespace.
    const isDirect = name !== 'SIGTERM' && name !== 'SIGKILL' && isRunning()
    const programs = isDirect ? flatten(programsOf(systemProcesses, { pid, level })) : []
    if (programs.length === 0) signal(name)
    for (const program of programs) sendSignal(systemProcesses, program.pid, name)
  }
  // An application may call `child.kill` in place of `signal`. Node's own method stays for a number, and for an ended
  // process.
  const kill = child.kill.bind(child)
  child.kill = (name = 'SIGTERM') => {
    if (typeof name === 'number' || !isRunning()) return kill(name)
    send(name)
    Object.assign(child, { killed: true })
    return true
  }
  return send
}
