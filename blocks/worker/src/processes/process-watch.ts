// Ends the processes of a task if the worker dies. A killed worker can do nothing itself, so a small shell process, the
// keeper, waits for its end.

import { type ChildProcess, spawn } from 'node:child_process'
import { withoutPrototype } from '@leastwise/base'
import { hasProcFile } from '@leastwise/base/node/platform.ts'
import { withoutInheritedFiles } from '../isolation/inheritance.ts'
import { findProgram } from '../isolation/system-programs.ts'

/** A task is killed at the latest when the thread that has started it ends, or when that thread's process does. */
export type LatestEnd = 'thread' | 'process'

/**
 * Shell functions for a helper that this process starts. `since PID` prints the start time of a living process, which
 * distinguishes it from a later process with the same pid. `outlast` waits until this process has ended. The end of the
 * helper's input does not prove that, because the input also closes when a worker thread ends.
 *
 * `outlast CHECK` also returns as soon as the command `CHECK` fails. The start time is field 20 after the process's
 * name in `stat`, and the states Z and X are those of a process that has ended. If this process has ended before the
 * shell has started, the shell has another parent, and must not wait for that one.
 */
export const watchFunctions = (): string => `since() {
  { IFS= read -r stat <"/proc/$1/stat" || return 0; } 2>/dev/null
  set -- \${stat##*) }
  case $1 in [ZX]) ;; *) echo "\${20}" ;; esac
}
worker=
[ "$PPID" != ${process.pid} ] || worker=$(since "$PPID")
outlast() {
  while [ -n "$worker" ] && [ "$(since "$PPID")" = "$worker" ]; do
    \${1:-:} || return 0
    sleep 0.2
  done
}`

/**
 * The keeper's script. `$1` is the task's pid, and `-$task` names the task's whole process group.
 *
 * A line on the input says that the task has ended, and the keeper then exits. If the input closes without a line, the
 * thread has ended. For a task that may outlive it, the keeper then waits until the worker or the task has ended. It
 * kills the task if the task still lives.
 */
const keeperScript = (end: LatestEnd): string => `${watchFunctions()}
task=$1
began=$(since "$task")
lives() { [ -n "$began" ] && [ "$(since "$task")" = "$began" ]; }
read -r over && exit 0
${end === 'process' ? 'outlast lives' : ''}
lives && kill -KILL "-$task"`

/** Without `/proc`, only a signal shows whether a process lives. `$1` is the task's pid, and `$2` is the worker's. */
const scriptWithoutProc = (end: LatestEnd): string => `read -r over && exit 0
while ${end === 'process' ? 'kill -0 "$2"' : 'false'}; do
  kill -0 "-$1" || exit 0
  sleep 0.2
done
kill -KILL "-$1"`

/** Starts a detached helper process that can outlive this one. The caller controls it through its standard input. */
export function startKeeper(command: string, args: readonly string[], cwd = '/'): ChildProcess {
  const keeper = withoutInheritedFiles(['pipe', 'ignore', 'ignore'], (stdio) =>
    spawn(command, args, { stdio, env: withoutPrototype({ PATH: '/usr/bin:/bin' }), cwd, detached: true }),
  )
  keeper.on('error', () => undefined)
  keeper.stdin?.on('error', () => undefined)
  keeper.unref()
  return keeper
}

/**
 * Kills the process group of a task when this thread or this process ends, even if this process is killed. It is needed
 * for tasks without the kernel's parent-death signal, which does not exist outside Linux.
 *
 * @returns A function to call when the task has ended.
 */
export function endWithProcess(pid: number, end: LatestEnd): () => void {
  const script = hasProcFile('/proc/self/stat') ? keeperScript(end) : scriptWithoutProc(end)
  const keeper = startKeeper(findProgram('sh') ?? 'sh', ['-c', script, 'sh', String(pid), String(process.pid)])
  return () => {
    keeper.stdin?.end('\n')
  }
}
